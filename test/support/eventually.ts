// Polls on the real clock, for tests with real processes, threads or sockets. On virtual time, use `world.until`.

/** Waits until the condition holds. After the deadline, it throws an error that names the condition. */
export async function eventually(
  claim: () => boolean | Promise<boolean>,
  what: string | (() => string),
  timeoutMs = 60_000,
): Promise<void> {
  const deadline = performance.now() + timeoutMs
  while (!(await claim())) {
    if (performance.now() > deadline) {
      throw new Error(`not within ${timeoutMs} ms: ${typeof what === 'string' ? what : what()}`)
    }
    await new Promise(resolve => setTimeout(resolve, 10))
  }
}
