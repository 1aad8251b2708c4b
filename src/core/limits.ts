// The limits of the data model. Other limits are defined next to the mechanism that they bound.
import { aggregateName } from './aggregate/aggregate-name.ts'
import { GlynError } from './errors.ts'

export const limits = {
  /** UTF-8 bytes of an aggregate type, an aggregate id, a command type, an event type, a command id. */
  nameBytesMax: 256,
  /** UTF-8 bytes of the JSON of one event or one rejection. Gossip and streams carry frames of at most 4 MiB. */
  dataBytesMax: 1024 * 1024,
  /** UTF-8 bytes of the JSON of a command's data, or of a question's parameters. An HTTP body has the same limit. */
  commandBytesMax: 2 * 1024 * 1024,
  /** The levels of arrays and objects in any input. SQLite's JSON functions refuse more, and threads cannot pass on 2,000. */
  jsonDepthMax: 1000,
  /** Bytes of one entry: all events of one command. */
  entryBytesMax: 2 * 1024 * 1024,
  /** Events that one command may yield for one aggregate. A row of `glyn.db` has 10 bits for their offset. */
  eventsPerCommandMax: 1000,
  /** The number of other aggregates in its group that one command may read or change. */
  aggregatesPerCommandMax: 1000,
  /** Events that one command may yield for all aggregates of its group together. */
  groupEventsMax: 10_000,
  /** Calls of `group.execute` and `group.try` in one command, at all levels. */
  innerCommandsMax: 10_000,
  /** The levels of inner commands below the one that was sent. */
  commandDepthMax: 16,
  /** Bytes of the rejections of one command's tried commands, which stay in memory until it is answered. */
  triedRejectionBytesMax: 16 * 1024 * 1024,
  /** UTF-8 bytes of the JSON of one message to queries. Signed gossip is meant for small payloads. */
  messageBytesMax: 64 * 1024,
  metadataEntriesMax: 64,
  /** UTF-8 bytes of a command's metadata, times its events. Rows and readers hold a copy for each event. */
  storedMetadataBytesMax: 16 * 1024 * 1024,
  partitionsMax: 1024,
  replicasMax: 7,
} as const

/** Throws MESSAGE_TOO_LARGE if the command `what` yields too many events for one aggregate. */
export function checkEventCount(
  what: string,
  count: number,
  aggregate?: { readonly type: string; readonly id: string },
): void {
  if (count <= limits.eventsPerCommandMax) return
  const target = aggregate === undefined ? '' : ` for ${aggregateName(aggregate)}`
  const text = `${what} yields ${count} events${target}; allowed: ${limits.eventsPerCommandMax}`
  throw new GlynError('MESSAGE_TOO_LARGE', text)
}

/** The result is exact only above `bytesMax`. A UTF-16 code unit takes at most three bytes, so most strings need not be encoded. */
export const utf8Length = (text: string, bytesMax: number): number =>
  text.length * 3 > bytesMax ? new TextEncoder().encode(text).length : text.length

/** Throws MESSAGE_TOO_LARGE if `what` has more than `bytesMax` bytes of UTF-8. */
export function checkBytes(what: string, text: string, bytesMax: number): void {
  const bytes = utf8Length(text, bytesMax)
  if (bytes > bytesMax)
    throw new GlynError('MESSAGE_TOO_LARGE', `${what} has ${bytes} bytes of data; allowed: ${bytesMax}`)
}

/** Throws MESSAGE_TOO_LARGE if the copies of this JSON in `eventCount` new events are too large together. */
export function checkMetadataCopies(what: string, metadata: string, eventCount: number): void {
  const bytes = utf8Length(metadata, limits.storedMetadataBytesMax / eventCount) * eventCount
  if (bytes <= limits.storedMetadataBytesMax) return
  const text = `${what} yields ${bytes} bytes of metadata, because each of its events carries a copy`
  throw new GlynError('MESSAGE_TOO_LARGE', `${text}; allowed: ${limits.storedMetadataBytesMax}`)
}

/** The defaults of a new cluster. */
export const clusterDefaults = { scope: 'default', partitions: 32 } as const
