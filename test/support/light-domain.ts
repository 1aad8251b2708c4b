// Replaces `async-hook-domain` in the bundle of tap (see bundle-packages.ts). tap uses that package to assign an uncaught error to a test.
// The package tracks every promise with async hooks, which takes more than half of the CPU time of a test on virtual time.
// This replacement tracks nothing: an uncaught error fails the innermost test that is running.
import { executionAsyncResource } from 'node:async_hooks'

type Origin = 'uncaughtException' | 'unhandledRejection'
type OnError = (error: unknown, origin: Origin) => void

/** In the order of their creation, so a subtest comes after its parent. */
const domains = new Set<Domain>()

function report(error: unknown, origin: Origin): void {
  // A test that adds its own listener handles these errors itself.
  if (process.listenerCount(origin) > 1) return
  const all = [...domains]
  const domain = all.findLast(({ test }) => test?.started === true) ?? all[0]
  domain?.onerror(error, origin)
}

const onException = (error: unknown): void => report(error, 'uncaughtException')
const onRejection = (error: unknown): void => report(error, 'unhandledRejection')

export class Domain {
  /** tap creates the domain of a test inside an async resource that refers to the test. */
  readonly test = (executionAsyncResource() as { readonly test?: { readonly started: boolean } }).test
  readonly onerror: OnError

  constructor(onerror: OnError) {
    this.onerror = onerror
    if (domains.size === 0) process.on('uncaughtException', onException).on('unhandledRejection', onRejection)
    domains.add(this)
  }

  destroy(): void {
    domains.delete(this)
    if (domains.size === 0)
      process.off('uncaughtException', onException).off('unhandledRejection', onRejection)
  }
}
