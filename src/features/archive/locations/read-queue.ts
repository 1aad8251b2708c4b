// Queues the reads of a node from the archive, apart from those of the writer, and runs one at a time. A hung network file system can block
// a thread for hours, and Node.js has only four.
import type { Clock } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import { createOneAtATime } from '../../../time/waiting.ts'
import type { ObjectStore } from './object-store.ts'
import { oneCallAtATime } from './one-call-at-a-time.ts'

export type ReadOnlyStore = Pick<ObjectStore, 'location' | 'list' | 'read'>

/** Counts the running call and the waiting ones. */
const callsMax = 100

/** Serializes reads. A call rejects with UNAVAILABLE if too many are waiting, and with TIMEOUT after `msMax`. */
export function queueReads(
  archive: ObjectStore,
  limits: { readonly clock: Clock; readonly msMax: number },
): ReadOnlyStore {
  const store = oneCallAtATime(archive, limits)
  const queue = createOneAtATime()
  let calls = 0
  const enqueue = async <Result>(call: () => Promise<Result>): Promise<Result> => {
    if (calls >= callsMax)
      throw new GlynError('UNAVAILABLE', `${calls} reads are waiting for the archive ${store.location}`)
    calls += 1
    try {
      return await queue.run(call)
    } finally {
      calls -= 1
    }
  }
  return {
    location: store.location,
    list: (prefix, signal, options) => enqueue(() => store.list(prefix, signal, options)),
    read: (name, signal, options) => enqueue(() => store.read(name, signal, options)),
  }
}
