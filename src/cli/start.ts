/**
 * The first module of the process: checks the version of Node.js before it loads what an older one
 * cannot run.
 */
import { readFileSync } from 'node:fs';

// Replaces the handler of Node.js, which starts its debugger. It is never removed.
process.on('SIGUSR1', () => {});

const manifest = readFileSync(new URL('../../package.json', import.meta.url), 'utf8');
/** Each part is `^MAJOR.MINOR` or `>=MAJOR.MINOR`. */
const range: string = JSON.parse(manifest).engines.node;
const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
const isSupported = range.split(' || ').some((part) => {
  const [first = 0, second = 0] = part.replace(/^\D+/, '').split('.').map(Number);
  return major === first ? minor >= second : major > first && part.startsWith('>=');
});

/** As Node.js ends a module that still waits when nothing can wake it. */
const EXIT_UNFINISHED = 13;

async function run(): Promise<void> {
  await import('./compiled-code.ts');
  const [{ COMMANDS }, { processEnvironment }] = await Promise.all([
    import('./command-table.ts'),
    import('./environment.ts'),
  ]);
  const [first, ...words] = process.argv.slice(2);
  let environment = processEnvironment();
  let commandLine = process.argv.slice(2);
  if (first === '__dashboard' && process.connected) {
    const { dashboardEnvironment } = await import('./dashboard/command-process.ts');
    environment = dashboardEnvironment(environment, Number(words[0]));
    commandLine = words.slice(1);
  }
  if (first === '__complete') {
    // A shell waits for this after each Tab, so the parser of the other commands is not loaded.
    const { completeLine } = await import('./args/complete-line.ts');
    for (const line of await completeLine(words, environment, COMMANDS)) {
      environment.print(`${line}\n`);
    }
    process.exitCode = 0;
  } else {
    const [{ main }, { reportError }] = await Promise.all([
      import('./main.ts'),
      import('./output/report-error.ts'),
    ]);
    const code = await main(commandLine, environment, COMMANDS);
    const exitCode = await environment.finishOutput().then(
      () => code,
      // Not as JSON, which would go to stdout.
      (error: unknown) => reportError(error, false, environment),
    );
    // After an error, a thread or socket could keep the process running.
    environment.exit(exitCode);
  }
}

if (isSupported) {
  process.exitCode = EXIT_UNFINISHED;
  // Node.js reports a rejection, and ends the process.
  void run();
} else {
  process.stderr.write(
    `mirrorctl: needs Node.js ${range}; ${process.execPath} is ${process.versions.node} [ENGINE_UNREACHABLE]; install a newer one, and put it first in PATH or set MIRRORCTL_NODE to its path\n`,
  );
  process.exitCode = 69;
}
