// Checks that usually finish at once. An access check waits only if it has to verify a ticket or ask the cluster for new
// tokens, and an async function would cost every other request a promise and a microtask.

/** A result, or a promise of it if the check has to wait. Errors may be thrown or arrive as a rejection. */
export type Pending<Result> = Result | Promise<Result>

/** Calls `next` with the result, synchronously if the result is already there. */
export const whenReady = <Result, Next>(
  result: Pending<Result>,
  next: (result: Result) => Pending<Next>,
): Pending<Next> => (result instanceof Promise ? result.then(next) : next(result))

/** Ends a Fastify hook when its check has finished. */
export function endHook(check: Pending<void>, done: (error?: Error) => void): void {
  if (check instanceof Promise) check.then(() => done(), done)
  else done()
}
