// Stores the events that the concurrent cursor has moved out of its read window. They share the list of parked events,
// so retention, operators and earlier releases see them as unhandled. Changes are batched, and written in order.

import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { ownIdPrefix } from '../../../core/aggregate/system-types.ts'
import { isWriteStop } from '../../../core/errors.ts'
import { pause } from '../../../time/waiting.ts'
import { retryDelayMs } from '../../blame.ts'
import {
  type ParkedChange,
  type ParkedListId,
  parkedKey,
  type StoredParkedEvent,
} from '../../dead-letters/parked-events.ts'
import type { ReactionEnvironment } from '../reaction.ts'
import { stopPollMs } from '../write-stop.ts'

/** The maximum number of entries that one log entry changes. */
const changesMax = 100

/** An entry in the state `retrying` is a waiting retry or a slow call. */
export interface DeferredEvent extends StoredParkedEvent {
  /** The log index of the event. Entries of the ordered cursor omit it. */
  readonly index?: number
  /** Identifies the version and the filter under which all earlier events of the aggregate are done. */
  readonly reader?: number
  /** The wall-clock time of the next attempt. */
  readonly dueMs?: number
  /** Set if an operator has dropped the event, until its reaction has dealt with that. */
  readonly isDropped?: true
}

export interface DeferredList {
  /** Throws like any call to a leader. */
  load(): Promise<readonly DeferredEvent[]>
  /** Sets an aggregate's entry, or removes it. Resolves when that is durable, or the leadership has ended. */
  save(aggregate: AggregateKey, entry: DeferredEvent | null): Promise<void>
  /** Resolves when all changes so far are durable, or the leadership has ended. */
  whenSaved(): Promise<void>
}

export function createDeferredList(init: {
  readonly environment: ReactionEnvironment
  readonly listId: ParkedListId
  readonly term: number
  readonly signal: AbortSignal
  readonly onError: (error: unknown) => void
}): DeferredList {
  const { environment, listId, signal } = init
  const { clock } = environment
  const { partition } = listId
  const key = parkedKey(listId)
  // The time is part of the ids, because a reloaded file gets a new list in the same term.
  const idPrefix = `${ownIdPrefix}parked/${partition}/${init.term}.${Math.floor(clock.wallTime())}`
  let pending = new Map<string, { readonly aggregate: AggregateKey; readonly entry: DeferredEvent | null }>()
  /** The last write. It has not begun if `pending` has changes. */
  let last: Promise<void> = Promise.resolve()
  let written = 0

  async function writePending(): Promise<void> {
    const changes = [...pending.values()]
    pending = new Map()
    for (let at = 0; at < changes.length; at += changesMax) {
      const some = changes.slice(at, at + changesMax)
      const set = some.flatMap(({ entry }) => entry ?? [])
      await write({ set, gone: some.flatMap(({ aggregate, entry }) => (entry === null ? aggregate : [])) })
    }
  }

  async function write(data: ParkedChange): Promise<void> {
    written += 1
    const commandId = `${idPrefix}.${written}`
    const envelope = { aggregate: key, command: { type: 'Change', data }, commandId, metadata: {} }
    for (let attempt = 1; !signal.aborted; attempt += 1) {
      try {
        await environment.execute(partition, envelope)
        return
      } catch (error) {
        if (isWriteStop(error)) attempt = 0
        if (attempt > 3 && !signal.aborted) init.onError(error)
        await pause(clock, attempt === 0 ? stopPollMs : retryDelayMs(attempt), signal)
      }
    }
  }

  return {
    load: async () => (await environment.load(partition, key)).state as readonly DeferredEvent[],
    save(aggregate, entry) {
      if (pending.size === 0) last = last.then(writePending)
      pending.set(aggregateName(aggregate), { aggregate, entry })
      return last
    },
    whenSaved: () => last,
  }
}
