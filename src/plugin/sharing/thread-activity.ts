// Tracks which plugin of a shared thread is running. The value is in shared memory, so the main thread can read it while the
// thread is blocked, and after it has crashed.
import { createHook, executionAsyncResource } from 'node:async_hooks'

/** Three integers that only the thread writes. */
export type ThreadActivity = Int32Array
const runningAt = 0
const switchesAt = 1
const pingsAt = 2

/** The id that stands for code that belongs to no plugin. */
export const noPlugin = 0

export interface ActivitySample {
  /** The plugin whose callback started last. */
  readonly running: number
  /** Changes whenever `running` does. */
  readonly switches: number
  /** Changes whenever the thread answers a ping. */
  readonly pings: number
}

export const createThreadActivity = (): ThreadActivity =>
  new Int32Array(new SharedArrayBuffer(3 * Int32Array.BYTES_PER_ELEMENT))

export const sampleActivity = (activity: ThreadActivity): ActivitySample => ({
  running: Atomics.load(activity, runningAt),
  switches: Atomics.load(activity, switchesAt),
  pings: Atomics.load(activity, pingsAt),
})

// The following code runs inside the thread.

export interface ActivityTracker {
  running(): number
  /** Attributes the rest of the current callback to this plugin, with all timers, promises and connections that it creates. */
  enter(id: number): void
  answerPing(): void
}

const owner = Symbol('plugin')
type Owned = { [owner]?: number }

/** Call it once, before any plugin code runs. `AsyncLocalStorage` cannot do this, because only its own thread can read it. */
export function trackActivity(activity: ThreadActivity): ActivityTracker {
  let running = noPlugin
  const enter = (id: number): void => {
    if (id === running) return
    running = id
    Atomics.store(activity, runningAt, id)
    Atomics.add(activity, switchesAt, 1)
  }
  createHook({
    init(_id, _type, _trigger, resource: Owned) {
      resource[owner] = running
    },
    before: () => enter((executionAsyncResource() as Owned)[owner] ?? noPlugin),
  }).enable()
  // Node reports a rejection later, when other plugins may have run. The listener restores the default, which is to crash.
  process.on('unhandledRejection', (reason, promise) => {
    enter((promise as Owned)[owner] ?? noPlugin)
    if (process.listenerCount('unhandledRejection') === 1) throw reason
  })
  return { running: () => running, enter, answerPing: () => void Atomics.add(activity, pingsAt, 1) }
}
