// Runs tasks concurrently. Tasks with the same key start in order, one or a few at a time.

export interface KeyedScheduler {
  /**
   * Waits for capacity, then queues the task. `run` must handle its own errors: a rejection makes `idle` and later
   * calls reject with the same reason.
   */
  add(key: string, run: () => Promise<void>): Promise<void>
  /** Resolves when no task is running or queued. */
  idle(): Promise<void>
}

interface KeyQueue {
  readonly waiting: (() => Promise<void>)[]
  running: number
}

/**
 * At most `runningMax` tasks run at once, and `perKeyMax` (default 1) per key. `heldMax` bounds running and queued
 * tasks together, and so the memory.
 */
export function createKeyedScheduler(bounds: {
  readonly runningMax: number
  readonly heldMax: number
  readonly perKeyMax?: number
}): KeyedScheduler {
  const { perKeyMax = 1 } = bounds
  const queues = new Map<string, KeyQueue>()
  /** Keys that have a task waiting and may begin one, in order of arrival. */
  const ready = new Map<string, KeyQueue>()
  let held = 0
  let running = 0
  let failure: { readonly reason: unknown } | null = null
  let watchers: { readonly isDue: () => boolean; readonly wake: () => void }[] = []

  const notify = (): void => {
    const due = watchers.filter(watcher => failure !== null || watcher.isDue())
    if (due.length === 0) return
    watchers = watchers.filter(watcher => !due.includes(watcher))
    for (const watcher of due) watcher.wake()
  }

  const until = async (isDue: () => boolean): Promise<void> => {
    while (failure === null && !isDue()) {
      await new Promise<void>(wake => watchers.push({ isDue, wake }))
    }
    if (failure !== null) throw failure.reason
  }

  const start = (): void => {
    for (const [key, queue] of ready) {
      while (queue.waiting.length > 0 && queue.running < perKeyMax) {
        if (running >= bounds.runningMax) return
        begin(key, queue)
      }
      ready.delete(key)
    }
  }

  const begin = (key: string, queue: KeyQueue): void => {
    const run = queue.waiting.shift()
    if (run === undefined) return
    running += 1
    queue.running += 1
    run()
      .catch((reason: unknown) => {
        failure ??= { reason }
      })
      .finally(() => {
        running -= 1
        queue.running -= 1
        held -= 1
        if (queue.waiting.length > 0) ready.set(key, queue)
        else if (queue.running === 0) queues.delete(key)
        start()
        notify()
      })
  }

  return {
    async add(key, run) {
      await until(() => held < bounds.heldMax)
      held += 1
      const queue = queues.get(key)
      if (queue === undefined) {
        const created: KeyQueue = { waiting: [run], running: 0 }
        queues.set(key, created)
        ready.set(key, created)
      } else {
        queue.waiting.push(run)
        if (queue.running < perKeyMax) ready.set(key, queue)
      }
      start()
    },
    idle: () => until(() => held === 0),
  }
}
