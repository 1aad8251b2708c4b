// Repairs Node.js's stack of async ids after a stop. The stop skips the `finally` block that pops an id, as in a function
// from `AsyncLocalStorage.bind`, and Node.js would then abort the process at the next pop.

/** Test runners give their modules a copy of `process`. */
const realProcess = process.getBuiltinModule('node:process') as NodeJS.Process & {
  _fatalException?(error: Error): boolean
}

/**
 * Returns false if the stack stays as it is. Node.js clears it only after an uncaught exception that was handled, so this
 * function runs that routine while no listener can see it. A capture callback, as of `node:domain`, cannot be bypassed.
 */
export function clearAsyncIds(): boolean {
  if (realProcess.hasUncaughtExceptionCaptureCallback()) return false
  const ownEmit = Object.getOwnPropertyDescriptor(realProcess, 'emit')
  if (!Reflect.defineProperty(realProcess, 'emit', { value: () => true, configurable: true })) return false
  try {
    return realProcess._fatalException?.(new Error('the watchdog has stopped a call')) === true
  } finally {
    if (ownEmit === undefined) Reflect.deleteProperty(realProcess, 'emit')
    else Object.defineProperty(realProcess, 'emit', ownEmit)
  }
}
