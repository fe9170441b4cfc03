/** Orders of events in the lifecycle that real threads produce only by chance. */
import { expect, test } from 'vitest';
import type { Engine } from '../../src/engine/engine.ts';
import { Lifecycle } from '../../src/engine/lifecycle.ts';
import { ScriptedMirror } from './scripted-mirror.ts';

function startServing(): { lifecycle: Lifecycle; engine: Engine } {
  const { engine } = new ScriptedMirror();
  const lifecycle = new Lifecycle();
  expect(lifecycle.tick(engine, 0, false)).toEqual(['reportResumed']);
  expect(lifecycle.report('serve')).toEqual(['listen']);
  expect(lifecycle.report('listening')).toEqual(['admitRequests']);
  return { lifecycle, engine };
}

test('a drain that takes too long is refused, and the same engine continues', () => {
  const { lifecycle, engine } = startServing();
  engine.state.requestsInFlight = 1;
  expect(lifecycle.drain(engine, 0)).toEqual(['holdRequests']);
  expect(lifecycle.tick(engine, 19_000, false)).toEqual([]);
  expect(lifecycle.tick(engine, 20_000, false)).toEqual(['refuseDrain', 'admitRequests']);
});

test('if the session ends during a stop, the next engine answers the requests and is stopped', () => {
  const { lifecycle, engine } = startServing();
  expect(lifecycle.stop()).toEqual(['closeConnections']);
  expect(lifecycle.tick(engine, 0, true)).toEqual(['holdRequests', 'abandonEngine']);
  expect(lifecycle.report('connectionsClosed')).toEqual([]);
  expect(lifecycle.report('engineStopped')).toEqual([]);
  lifecycle.report('engineCreated');
  expect(lifecycle.tick(engine, 0, false)).toEqual(['reportResumed']);
  expect(lifecycle.report('serve')).toEqual(['admitRequests']);
  expect(lifecycle.tick(engine, 0, false)).toEqual(['closeConnections']);
});
