// Applies the erasures and deletions of a file to data that the target already has, or reports what is still readable.
//
// The target has encrypted earlier imports with keys of its own. A probe (see `import-batch.ts`) for an erased event
// returns the target's copy, and so names the key to destroy. The subject is never inferred in any other way.
//
// Destroying a key appends a notice to each aggregate of its subject, which would shift the sequences of later imports.
// The file's notice is therefore written first, under the command id of the target's own, which then is a duplicate. Keys
// are destroyed at the end of the file, when the notices of all aggregates are written.
import type { NodeApi } from '../../api/node-api.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import {
  forgetIdPrefix,
  forgottenEventType,
  isDeletion,
  isOwnEvent,
  keySubjectPrefix,
  removedEventType,
} from '../../core/aggregate/system-types.ts'
import { GlynError, hasCode, isGlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { counted } from '../../core/text/counted.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import {
  type EventReference,
  type ExportedEvent,
  findBefore,
  forgottenIn,
  isNotice,
  type LoadEvents,
} from './erasure-notices.ts'
import { type ImportCommand, probeSequence, type SendAppends } from './import-batch.ts'

export type ErasureTarget = Partial<Pick<NodeApi, 'loadEvents' | 'forget' | 'deleteAggregate'>>

export interface ErasureCounts {
  /** The number of aggregates whose personal data this import has erased. */
  readonly erased: number
  /** The number of aggregates that this import has deleted. */
  readonly deleted: number
}

/** Why an aggregate's data is still readable. */
const reasons = {
  erased: 'its subject was forgotten. Import again with --apply-erasures',
  deleted: 'it was deleted. Import again with --apply-erasures',
  unknown:
    'a subject was forgotten, but the file does not say which events were erased. Export again with glyn-node 0.12.0 or newer, and import that file with --apply-erasures',
  unannounced:
    'the file has erased events, but no notice of an erasure. Unless their key was merely lost, run glyn-node forget for their subject',
  unencrypted:
    'its subject was forgotten, but the events were imported unencrypted. Import everything into a new cluster that has loaded its `subject`, or finish the import with --apply-erasures and then delete the aggregate',
  differs:
    'it was deleted, but has events here that the old cluster never had. Run glyn-node delete for it, and import again',
  needsNode: 'it was deleted, and a shared store cannot delete events',
}
const listedMax = 20
const probesMax = 2000
const concurrentErasuresMax = 16
/** `forget` waits this long for a member that is down. */
const confirmMsMax = 10_000

type Probed = EventReference & { readonly aggregate: AggregateKey }
/** The target's copy of an event, or else its aggregate's sequence. `ended` means that the aggregate is removed. */
type Found = EventEnvelope | number | 'ended'

export function createImportErasures(init: {
  readonly name: string
  readonly target: ErasureTarget
  /** Whether the file starts at the beginning of the history. */
  readonly isWhole: boolean
  readonly mayApply: boolean
  readonly send: SendAppends
  readonly write: (commands: readonly ImportCommand[]) => Promise<void>
  readonly retry: <Result>(
    call: (options: { timeoutMs: number; signal: AbortSignal }) => Promise<Result>,
  ) => Promise<Result>
}) {
  const { target, mayApply, retry } = init
  /** The first erased event of each key of the source, until its notice is read. */
  const firstErased = new Map<string, Probed>()
  /** The target's keys that have a notice, each with its aggregate if it is still to be destroyed. */
  const keys = new Map<string, AggregateKey | null>()
  const readable = new Map<string, { readonly aggregate: AggregateKey; readonly reason: string }>()
  const counts = { erased: 0, deleted: 0, there: 0 }
  /** Once a command cannot be written, the later ones are only examined, so that a repeated import keeps their order. */
  let stoppedAt: number | null = null
  let cause: GlynError | undefined

  const report = (aggregate: AggregateKey, reason: string): void =>
    void readable.set(aggregateName(aggregate), { aggregate, reason })

  async function probe(wanted: readonly Probed[]): Promise<readonly Found[]> {
    if (wanted.length === 0) return []
    const events = [{ type: forgottenEventType, version: 1, data: '{}' }]
    const empty = { expectedSequence: probeSequence, timeMs: 0, metadata: '{}', events }
    try {
      const results = await init.send(
        wanted.map(({ aggregate, commandId }) => ({ ...empty, aggregate, commandId })),
      )
      return results.map((result, at) => {
        if (result.type !== 'duplicate') return result.type === 'conflict' ? result.sequence : 0
        const stored = result.events.find(({ sequence }) => sequence === wanted[at]?.sequence)
        return stored === undefined ? 0 : toEventEnvelope(stored)
      })
    } catch (error) {
      if (!hasCode(error, 'AGGREGATE_ENDED', 'OUTCOME_REMOVED')) throw error
      if (wanted.length === 1) return ['ended']
      const half = wanted.length >> 1
      return [...(await probe(wanted.slice(0, half))), ...(await probe(wanted.slice(half)))]
    }
  }

  /** Whether the target has an event before this one that passes the test. Undefined if it cannot be asked. */
  async function hasBefore(event: EventEnvelope, test: (one: EventEnvelope) => boolean) {
    const loadEvents = target.loadEvents?.bind(target)
    if (loadEvents === undefined) return undefined
    const load: LoadEvents = ({ aggregate: { type, id } }, range) =>
      retry(own => loadEvents(type, id, { ...own, ...range }))
    try {
      return (await findBefore(load, event, test)) !== undefined
    } catch (error) {
      if (hasCode(error, 'FORBIDDEN')) return undefined
      if (hasCode(error, 'ENTITY_NOT_FOUND')) return false
      throw error
    }
  }

  /** For a notice in the file of an older release: whether its key may have encrypted an event that is readable here. */
  async function mayBeReadable(notice: EventEnvelope): Promise<boolean> {
    if ((await hasBefore(notice, one => one.key !== undefined && !isOwnEvent(one.type))) !== false)
      return true
    // Without `subject`, the target has no keys that would show which events are personal.
    if (await hasBefore(notice, one => forgottenIn(one) !== undefined && !isNotice(one))) return false
    return (await hasBefore(notice, one => !isOwnEvent(one.type))) !== false
  }

  /** Returns the event that shows what a command would destroy, null if it destroys nothing, or undefined if unknown. */
  function evidenceOf({ events }: ImportCommand): Probed | null | undefined {
    for (const event of events) {
      const { aggregate, sequence, commandId } = event
      const { key, type } = forgottenIn(event) ?? {}
      if (key === undefined) continue
      const first = firstErased.get(key)
      if (type !== null) firstErased.set(key, first ?? { aggregate, sequence, commandId })
      else {
        firstErased.delete(key)
        if (init.isWhole || first?.sequence === 1) return first ?? null
        const named = (event as ExportedEvent).firstErased
        return named && { ...named, aggregate }
      }
    }
    return events.find(isDeletionEvent) ?? null
  }

  /** Returns the notice to write, or the reason to stop. */
  function translate(notice: EventEnvelope, stored: Found): EventEnvelope | string {
    if (typeof stored !== 'object') return notice
    const isReadable = !isOwnEvent(stored.type)
    const { key } = stored
    if (key === undefined) {
      if (isReadable && !mayApply) return reasons.unencrypted
      if (isReadable) report(notice.aggregate, reasons.unencrypted)
      return notice
    }
    if (isReadable && !mayApply) return reasons.erased
    // The source may have had several keys where the target has one.
    if (keys.has(key)) return notice
    keys.set(key, isReadable ? notice.aggregate : null)
    return { ...notice, commandId: `${forgetIdPrefix}${key}`, data: { type: null, key } }
  }

  /** Returns the reason to stop, if any. */
  async function remove({ type, id }: AggregateKey): Promise<string | undefined> {
    const deleteAggregate = target.deleteAggregate?.bind(target)
    if (deleteAggregate === undefined) return reasons.needsNode
    if (!mayApply) return reasons.deleted
    if (stoppedAt !== null) return 'it was deleted, and the import has stopped before that'
    try {
      const { isDeleted, waitsFor } = await retry(own => deleteAggregate(type, id, own))
      if (!isDeleted) {
        const why = waitsFor.map(({ text }) => text).join('; ') || 'it keeps receiving commands'
        throw new GlynError('UNAVAILABLE', why)
      }
      counts.deleted += 1
      return undefined
    } catch (error) {
      if (!isGlynError(error)) throw error
      cause ??= error
      return `it could not be deleted: ${error.message}`
    }
  }

  async function write(batch: readonly ImportCommand[]): Promise<void> {
    const evidence = batch.map(evidenceOf)
    const results = (await probe(evidence.flatMap(one => one ?? []))).values()
    let ready: ImportCommand[] = []
    async function flush(): Promise<void> {
      if (ready.length > 0) await init.write(ready)
      ready = []
    }
    for (const [at, command] of batch.entries()) {
      const event = command.events[0] as EventEnvelope
      const found = evidence[at] ? results.next().value : undefined
      /** The command to write, the reason to stop, or nothing. */
      let next: ImportCommand | string | undefined = command
      if (evidence[at] === undefined && (await mayBeReadable(event))) next = reasons.unknown
      else if (found !== undefined && isNotice(event)) {
        const notice = translate(event, found)
        next = typeof notice === 'string' ? notice : { ...command, events: [notice] }
      } else if (
        (typeof found === 'object' && isDeletionEvent(event)) ||
        (found === 'ended' && (await hasBefore(event, one => one.type !== removedEventType)) === false)
      ) {
        counts.there += 1
        next = undefined
      } else if (found === 'ended' || (typeof found === 'number' && isBeforeDeletion(event, found, ready))) {
        await flush()
        next = await remove(event.aggregate)
      } else if (typeof found === 'number' && found > 0) next = reasons.differs
      if (typeof next === 'string') {
        report(event.aggregate, next)
        stoppedAt ??= command.line
      } else if (next !== undefined && stoppedAt === null) ready.push(next)
    }
    await flush()
  }

  async function destroy(key: string, aggregate: AggregateKey): Promise<void> {
    const subject = `${keySubjectPrefix}${key}`
    try {
      const result = await retry(async own =>
        target.forget?.(subject, { ...own, timeoutMs: Math.min(own.timeoutMs, confirmMsMax) }),
      )
      if (result?.complete !== true)
        throw new GlynError(
          'UNAVAILABLE',
          `not every copy of the key is destroyed. See glyn-node forget ${subject} --status`,
        )
      counts.erased += 1
    } catch (error) {
      if (!isGlynError(error)) throw error
      cause ??= error
      report(aggregate, `its subject could not be forgotten: ${error.message}`)
    }
  }

  /** Destroys the keys. Throws if data that the file erases or deletes is still readable. */
  async function finish(): Promise<ErasureCounts & { readonly there: number }> {
    const unannounced = [...firstErased.values()]
    for (let at = 0; at < unannounced.length; at += probesMax)
      for (const found of await probe(unannounced.slice(at, at + probesMax)))
        if (typeof found === 'object' && !isOwnEvent(found.type)) report(found.aggregate, reasons.unannounced)
    const waiting = keys.entries()
    const lane = async (): Promise<void> => {
      for (const [key, aggregate] of waiting) {
        if (aggregate === null) continue
        if (stoppedAt === null) await destroy(key, aggregate)
        else report(aggregate, 'its subject was forgotten, and the import has stopped before it erased that')
      }
    }
    await Promise.all(Array.from({ length: concurrentErasuresMax }, lane))
    if (readable.size === 0) return counts
    const lines = [...readable].slice(0, listedMax).map(([name, { reason }]) => `  ${name}: ${reason}`)
    if (readable.size > listedMax) lines.push(`  and ${readable.size - listedMax} more, which --json lists`)
    const written =
      stoppedAt === null ? 'All events were imported' : `The import has stopped at line ${stoppedAt}`
    throw new GlynError(
      cause?.code ?? 'INVALID_ARGUMENT',
      `${init.name} erases or deletes data of ${counted(readable.size, 'aggregate')} that is still readable here. ${written}.\n${lines.join('\n')}`,
      { details: { readable: [...readable.values()] }, cause },
    )
  }

  return { write, finish }
}

const isDeletionEvent = ({ type, data }: EventEnvelope): boolean =>
  type === removedEventType && isDeletion({ type, data: JSON.stringify(data ?? {}) })

/** Whether the aggregate has or is about to get events, and no more than the source had. */
function isBeforeDeletion(
  deletion: EventEnvelope,
  sequence: number,
  ready: readonly ImportCommand[],
): boolean {
  const { type, id } = deletion.aggregate
  if (sequence > 0) return sequence < deletion.sequence
  return ready.some(({ events: [first] }) => first?.aggregate.id === id && first.aggregate.type === type)
}
