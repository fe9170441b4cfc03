/**
 * The limit of a wait for a condition, as vitest's `waitFor` and `poll` take it. Only a test that
 * hangs reaches it. It is shorter than the time limit of a test, so that the report names the
 * condition. Most conditions ask for a status, which would keep half a core busy at vitest's interval.
 */
export const WAIT_LIMIT = { timeout: 100_000, interval: 250 };
