// Aggregates of glyn-node's own rest in the log beside those of users. Feeds and queries pass over them, and nobody else
// may define or command any.
import type { Metadata } from './command.ts'

/** Types that begin so are ours. */
export const systemPrefix = 'glyn.'

export const isSystemType = (type: string): boolean => type.startsWith(systemPrefix)

/** Instances of a process are aggregates whose types begin so, and end with its name. */
export const processPrefix = `${systemPrefix}process.`

/** What glyn-node stores for itself is passed over, as entries without events are. */
export const isForReaders = ({ aggregateType }: { readonly aggregateType: string }): boolean =>
  !isSystemType(aggregateType)

/**
 * Names in metadata that begin so are ours, too, and do not count towards the limit. What callers of the HTTP API send under them is
 * left out: events are read by programs that copy their metadata into the next command.
 */
export const isOwnMetadata = (name: string): boolean =>
  name.startsWith(systemPrefix) && name !== causationName

/**
 * In the metadata of an event: the id of the event that led to it. Whoever handles events may send it, also over HTTP. The name is one that
 * no program had before: a `causationId` of its own travels on as it is.
 */
export const causationName = 'glyn.causationId'

/** The same object where there are none. */
export const withoutOwnMetadata = (metadata: Metadata): Metadata =>
  Object.keys(metadata).some(isOwnMetadata)
    ? Object.fromEntries(Object.entries(metadata).filter(([name]) => !isOwnMetadata(name)))
    : metadata

/**
 * In the metadata of an event that a process has caused, and of one that a consumer gets: the number of the last restore before the step, or
 * before the event. Left out where there was none.
 */
export const restoreName = `${systemPrefix}restore`

/** Rejects a command of a process whose id has the outcome of another one, which was sent before a restore and is lost. */
export const answeredBeforeRestore = 'answered_before_restore'

/** In the metadata of an event: the name of the token that its command came with. */
export const callerName = `${systemPrefix}by`

/** Ids of commands that glyn-node sends by itself begin so: nobody else may have sent one before. */
export const ownIdPrefix = 'glyn:'

/**
 * Ids of commands of the past begin so: records of one's own that were imported as events. Queries see these as any others; handlers and
 * processes pass over them, because what they would do was done when it happened.
 */
export const pastIdPrefix = `${ownIdPrefix}past/`

/** In place of an event whose data are forgotten, and once more for each aggregate when that happens. */
export const forgottenEventType = `${systemPrefix}Forgotten`

/** The data of an event of {@link forgottenEventType}. */
export interface Forgotten {
  /** What the event was; null for the one that tells that a key of this aggregate was destroyed. */
  readonly type: string | null
  /** Id of the key. */
  readonly key: string
}

/** In an aggregate whose events before this one count no more. They are gone, or go when every reader is through. */
export const removedEventType = `${systemPrefix}Removed`

/** The data of an event of {@link removedEventType}. */
export interface Removed {
  /** Events 1 to this sequence count no more. */
  readonly through: number
  /** `ended`: because of `ends`. `carried`: because of `carry`, and the next events set the state anew. Left out: somebody has deleted it. */
  readonly reason?: 'ended' | 'carried'
}

/** Somebody has deleted the aggregate with this event, as it is stored. */
export const isDeletion = ({ type, data }: { readonly type: string; readonly data: string }): boolean =>
  type === removedEventType && (JSON.parse(data) as Removed).reason === undefined

/** Of glyn-node's own: the events before some of {@link removedEventType} that have a `reason` are gone now. */
export const releasedEventType = `${systemPrefix}Released`

/** The data of an event of {@link releasedEventType}: aggregates of one type by id, and the last sequence of each that is gone. */
export interface Released {
  readonly type: string
  readonly through: readonly (readonly [id: string, sequence: number])[]
}

/** Ids of the commands that remove events begin so: the sequence of the last of them follows. */
export const removeIdPrefix = `${ownIdPrefix}remove:`

/** Written by a restore from a damaged archive, in place of a lost event or where events may be lost. See `lost-events.ts`. */
export const lostEventType = `${systemPrefix}Lost`

/** An operator has accepted that the events before this one are incomplete. */
export const lossAcceptedEventType = `${systemPrefix}LossAccepted`

export const isLossEvent = (type: string): boolean => type === lostEventType || type === lossAcceptedEventType

/** Only glyn-node writes these. They fit every aggregate, whatever its code says of its events. */
export const isOwnEvent = (type: string): boolean =>
  type === forgottenEventType || type === removedEventType || isLossEvent(type)

/** Ids of the commands that tell an aggregate that a key was destroyed: it follows. */
export const forgetIdPrefix = `${ownIdPrefix}forget:`

/**
 * Whether nodes send a command by themselves, because of what stands in some log: those of processes and timers, reservations of unique
 * values, places of handlers. All others come from people, whatever way they took.
 */
export const isSentByNodes = (commandId: string): boolean =>
  commandId.startsWith(ownIdPrefix) &&
  !commandId.startsWith(pastIdPrefix) &&
  !commandId.startsWith(removeIdPrefix) &&
  !commandId.startsWith(forgetIdPrefix)
