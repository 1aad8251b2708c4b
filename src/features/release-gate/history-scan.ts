// Reads the stored events of one aggregate type whose declaration has changed, and collects those that it would misread.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import { upcastCall } from '../../aggregates/code-calls.ts'
import { isOwnEvent } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { replacedGlobals } from '../../core/code/replayed.ts'
import { wasStopped } from '../../core/code/watched-calls.ts'
import { isGlynError, messageOf } from '../../core/errors.ts'
import { createFindRenamed, type Declaration, type FindRenamed } from '../../core/events/declaration.ts'
import { fitsUnread } from '../../core/events/fit-event.ts'
import { judgeStored, type Objection, objectionFor } from '../../core/events/judge-stored.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Log } from '../../core/log.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { LocalStore } from '../../store/store.ts'
import { type CodeGuard, shareAmong } from '../../time/code-guard.ts'
import type { ReadBudget } from '../../time/read-budget.ts'
import { nextTurn } from '../../time/waiting.ts'
import { hashOfEvent } from './hash-declaration.ts'

const pageEvents = 500
/** The number of kinds of misfits that one refusal names. */
const refusalsMax = 10

export interface ScanNeeds {
  /** It decrypts and adds the erased forms, but does not upcast. */
  readonly feed: Pick<Feed, 'read' | 'heads'>
  readonly store: Pick<LocalStore, 'eventKinds' | 'archivable'>
  readonly clock: Clock
  readonly readBudget: ReadBudget
  readonly codeGuard: CodeGuard
  readonly log: Log
  dataPartitions(): readonly number[]
  isLocal(partition: number): boolean
}

export class HistoryScan {
  /** The first event of each kind of misfit that is not accepted, by the name of the kind. */
  readonly refusals = new Map<string, Objection & { readonly row: StoredEvent }>()
  /** Counts the events that were judged. */
  events = 0
  /** Whether a command has waited for this pass. */
  isAwaited = false
  readonly #needs: ScanNeeds
  readonly #binding: AggregateBinding
  readonly #own: Declaration
  readonly #previous: Declaration | undefined
  readonly #findRenamed: FindRenamed
  /** Invariant: all events up to these indexes were judged, or cannot be read. */
  readonly #reached = new Map<number, number>()
  /** The types and versions at which a call was stopped. Each further event could stall the node as long. */
  readonly #stoppedKinds = new Set<string>()
  /** Set once a stopped call has refused the release. Other upcasters may share the loop. */
  #isSettled = false

  /** `previous` is the latest recorded declaration. `own` has the accepted misfits. */
  constructor(
    needs: ScanNeeds,
    binding: AggregateBinding,
    own: Declaration,
    previous: Declaration | undefined,
  ) {
    this.#needs = needs
    this.#binding = binding
    this.#own = own
    this.#previous = previous
    this.#findRenamed = createFindRenamed(previous?.fields ?? {}, own.fields)
  }

  #hasChanged = (eventType: string): boolean =>
    !isOwnEvent(eventType) &&
    (this.#previous === undefined ||
      hashOfEvent(this.#previous, eventType) !== hashOfEvent(this.#own, eventType))

  /** Returns the changed event types that may be stored. It reads no event. */
  typesToRead(): readonly string[] {
    const { store, dataPartitions, isLocal } = this.#needs
    const { definition } = this.#binding
    const stored = store
      .eventKinds()
      .filter(kind => kind.aggregateType === definition.type)
      .filter(({ eventType: type, version }) => !fitsUnread(definition, { type, version }))
      .map(({ eventType }) => eventType)
    const declared = dataPartitions().every(isLocal)
      ? []
      : Object.keys({ ...this.#previous?.events, ...this.#own.events })
    return [...new Set([...stored, ...declared])].filter(this.#hasChanged)
  }

  /**
   * Continues up to the present heads. Returns why a partition cannot be read for now, or null. The other partitions
   * are read anyway.
   */
  async advance(signal: AbortSignal): Promise<string | null> {
    // The heads come first, so that the store knows every kind of event before them.
    const heads = this.#needs.feed.heads()
    if ([...heads].every(([partition, head]) => head <= (this.#reached.get(partition) ?? 0))) return null
    const eventTypes = this.typesToRead()
    let obstacle: string | null = null
    for (const [partition, head] of heads) {
      try {
        if (eventTypes.length > 0) await this.#read(partition, head, eventTypes, signal)
      } catch (error) {
        if (signal.aborted || !isGlynError(error)) throw error
        if (error.retryable) {
          obstacle = `partition ${partition}: ${error.message}`
          continue
        }
        // Damaged events are no fault of the release.
        const text = `${this.#binding.definition.type}: the stored events of partition ${partition} were not all checked against its file`
        this.#needs.log.warn({ error: messageOf(error) }, text)
      }
      this.#reached.set(partition, Math.max(head, this.#reached.get(partition) ?? 0))
    }
    this.isAwaited = false
    return obstacle
  }

  async #read(
    partition: number,
    head: number,
    eventTypes: readonly string[],
    signal: AbortSignal,
  ): Promise<void> {
    const { feed, store, clock, readBudget } = this.#needs
    const filter = { aggregateTypes: [this.#binding.definition.type], eventTypes }
    for (;;) {
      const offloaded = store.archivable?.lastArchived(partition)?.lastIndex ?? 0
      const afterIndex = Math.max(offloaded, this.#reached.get(partition) ?? 0)
      if (afterIndex >= head || this.#isSettled) return
      // The budget would leave most of the time to the very commands that wait for this scan.
      await (this.isAwaited ? nextTurn(clock) : readBudget.nextPage('awaited'))
      signal.throwIfAborted()
      const page = await feed.read(partition, { afterIndex, limit: pageEvents, filter }, { signal })
      this.#judge(
        page.events.filter(
          // An erased event may have the name to which its type was renamed.
          row =>
            row.aggregateType === filter.aggregateTypes[0] && (eventTypes.includes(row.type) || row.isErased),
        ),
      )
      this.#reached.set(partition, page.throughIndex)
    }
  }

  #judge(rows: readonly StoredEvent[]): void {
    const { codeGuard } = this.#needs
    const { definition } = this.#binding
    const kindOf = ({ type, version }: StoredEvent): string => `${version} ${type}`
    const judge = (row: StoredEvent): Objection | undefined => {
      if (this.#isSettled || this.#stoppedKinds.has(kindOf(row))) return undefined
      return codeGuard.call(
        () => upcastCall(definition, row),
        () => judgeStored(definition, row, this.#findRenamed),
      )
    }
    const onError = (row: StoredEvent, error: unknown): Objection => {
      const objection = objectionFor(row, error)
      if (wasStopped(error)) {
        this.#stoppedKinds.add(kindOf(row))
        this.#isSettled = !this.#own.accepted.includes(objection.name)
      }
      return objection
    }
    this.events += rows.length
    const objections = replacedGlobals.amortize(() => shareAmong(codeGuard, rows, judge, onError))
    for (const [at, found] of objections.entries()) {
      if (found === undefined || this.#own.accepted.includes(found.name)) continue
      if (!this.refusals.has(found.name) && this.refusals.size < refusalsMax)
        this.refusals.set(found.name, { ...found, row: rows[at] as StoredEvent })
    }
  }
}
