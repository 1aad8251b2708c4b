// A manual clock that counts its timers, a log, and named asynchronous steps that a test can hold or fail.
import { silentLog } from '../../../src/core/log.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

export function scriptedSteps() {
  const manual = createManualClock()
  const timers = new Set()
  const held = new Map()
  const errors = new Map()
  const steps: string[] = []
  const logged: string[] = []
  const write = (_fields, message) => void logged.push(message)
  const after = (ms = 0) => manual.advance(ms)

  function startTimer(delayMs, action) {
    const cancel = manual.after(delayMs, () => {
      timers.delete(cancel)
      action()
    })
    timers.add(cancel)
    return () => {
      timers.delete(cancel)
      cancel()
    }
  }

  return {
    clock: { ...manual, after: startTimer },
    log: { ...silentLog, warn: write, error: write },
    logged,
    steps,
    timers,
    after,
    async step(name: string) {
      steps.push(name)
      await held.get(name)?.promise
      if (errors.has(name)) throw errors.get(name)
    },
    count: (name: string) => steps.filter(one => one === name).length,
    hold(...names: string[]) {
      for (const name of names) if (!held.has(name)) held.set(name, Promise.withResolvers())
    },
    async release(name: string) {
      held.get(name)?.resolve()
      held.delete(name)
      await after()
    },
    fail: (name: string, error = new Error(`${name} failed`)) => void errors.set(name, error),
    repair: (name: string) => void errors.delete(name),
  }
}

/** Returns an object whose `result` is 'pending', the promise's value, or the code of its error. */
export function watch(promise) {
  const watched = { result: 'pending' }
  promise.then(
    result => Object.assign(watched, { result }),
    error => Object.assign(watched, { result: error.code ?? error }),
  )
  return watched
}
