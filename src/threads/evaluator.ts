// Runs a function inside an evaluation of the inspector, without leaving a connection open.
//
// While any connection exists, Node.js passes every `console` call to V8 too, which keeps the arguments of the last 1,000
// calls, and throws for some that Node.js prints. An evaluation outlives its connection, so it closes that first.
import { randomUUID } from 'node:crypto'
import { runInThisContext } from 'node:vm'

export interface Evaluator {
  /** Returns when `work` has returned or was terminated. `work` must not throw. */
  evaluate(work: () => void): void
  close(): void
}

/** Throws if Node.js was built without the inspector, or if its permission model refuses it. */
export function createEvaluator(): Evaluator {
  const inspector = process.getBuiltinModule('node:inspector')
  const session = new inspector.Session()
  session.connect()
  session.disconnect()
  let isConnected = false
  let next = (): void => {}

  function disconnect(): void {
    session.disconnect()
    isConnected = false
  }

  function run(): void {
    // With `--inspect`, V8 gets the calls anyway, and a disconnect would end the debugger's tracking of allocations.
    if (inspector.url() === undefined) disconnect()
    next()
  }

  // An evaluation sees only the globals of the thread's first context, and test runners load modules into others.
  const globals = runInThisContext('globalThis') as object
  const name = `glynWatched${randomUUID().replaceAll('-', '')}`
  const request = { expression: `${name}()`, allowUnsafeEvalBlockedByCSP: false }
  Object.defineProperty(globals, name, { value: run, configurable: true })

  return {
    evaluate(work) {
      next = work
      if (!isConnected) session.connect()
      isConnected = true
      session.post('Runtime.evaluate', request)
    },
    close() {
      disconnect()
      Reflect.deleteProperty(globals, name)
    },
  }
}
