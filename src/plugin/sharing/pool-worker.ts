// The main thread's end of a worker of the pool.
import type { ErrorText } from '../error-text.ts'
import { prepareLoad, startWorker, type ThreadCode } from '../start-thread.ts'
import type { FromPoolThread, ToPoolThread } from './pool-messages.ts'
import { type ActivitySample, createThreadActivity, sampleActivity } from './thread-activity.ts'

export interface PoolWorker {
  /** Loads a plugin. Throws if the system has run out of threads. */
  add(id: number, code: ThreadCode): void
  post(message: Exclude<ToPoolThread, { type: 'add' }>): void
  sample(): ActivitySample
  terminate(): void
}

export interface PoolWorkerEvents {
  onMessage(message: FromPoolThread): void
  onExit(error: ErrorText | null, cause: { readonly isOutOfMemory: boolean }): void
}

/** Starts a worker for plugins of the same kind as `code`. Throws if the system has run out of threads. */
export function startPoolWorker(code: ThreadCode, events: PoolWorkerEvents): PoolWorker {
  const activity = createThreadActivity()
  /** Releases the type stripper, for each plugin that is loading. */
  const releases = new Map<number, () => void>()
  const worker = startWorker(code, { activity }, (error, cause) => {
    for (const release of releases.values()) release()
    events.onExit(error, cause)
  })
  worker.on('message', (message: FromPoolThread) => {
    if (message.type !== 'output') {
      releases.get(message.id)?.()
      releases.delete(message.id)
    }
    events.onMessage(message)
  })
  return {
    add(id, added) {
      const { load, release } = prepareLoad(added)
      releases.set(id, release)
      worker.postMessage({ type: 'add', id, load } satisfies ToPoolThread, [load.types.port])
    },
    post: message => worker.postMessage(message),
    sample: () => sampleActivity(activity),
    terminate: () => void worker.terminate(),
  }
}
