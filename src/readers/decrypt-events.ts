// Decrypts the events of subjects for readers.
import { GlynError, hasCode } from '../core/errors.ts'
import type { StoredEvent } from '../core/events/record.ts'
import type { Feed } from '../pubsub/feed.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'

/** Wraps a feed so that it decrypts events. It waits for keys that this node does not have yet. */
export function decryptingFeed(feed: Feed, cipher: SubjectCipher): Feed {
  const decryptAll = async (events: readonly StoredEvent[]): Promise<readonly StoredEvent[]> => {
    try {
      return events.map(cipher.open)
    } catch (error) {
      if (!hasCode(error, 'KEY_UNAVAILABLE')) throw error
      await cipher.fetch((error.details as { readonly key: string }).key)
      return await decryptAll(events)
    }
  }
  return {
    ...feed,
    // A query's thread that reads the log directly also reads the keys directly.
    readableThrough: partition => (cipher.isWithholding() ? 0 : feed.readableThrough(partition)),
    async read(partition, range, options) {
      const page = await feed.read(partition, range, options)
      if (options.signal.aborted)
        throw new GlynError('TIMEOUT', `partition ${partition}: the read was cancelled`)
      return { ...page, events: await decryptAll(page.events) }
    },
  }
}
