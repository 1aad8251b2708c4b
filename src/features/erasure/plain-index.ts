// Indexes the events whose personal data is stored as plain text: those from before the aggregate had a `subject`, and
// those with kept fields that `personal` marks now. No key leads to the former, so they must be searched for.
//
// The history of a type is read once for each version of its code, when a `forget` first needs it. Later calls read only
// the new entries. If a type has no such events, that is recorded on disk, so that a restart repeats nothing.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import { replayPage } from '../../aggregates/aggregate-code.ts'
import { aggregateNameOfRow } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { subjectTakesState } from '../../core/aggregate/subjects-of.ts'
import { isOwnEvent } from '../../core/aggregate/system-types.ts'
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { isLikeSealed, parseSealed } from '../../core/events/sealed-data.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { LocalStore } from '../../store/store.ts'
import type { ReadBudget } from '../../time/read-budget.ts'
import { pause, withHardDeadline } from '../../time/waiting.ts'
import { fieldsInPlainEvent, keptPersonalFields } from './exposed-fields.ts'
import { referenceOfPlain, type SubjectWalkNeeds, walkSubjects } from './walk-subjects.ts'

const pageEvents = 200
const pageTimeoutMs = 30_000
/** The pause while the local replica lags behind the head. */
const pollIntervalMs = 50
/** One entry takes about 250 bytes of memory. */
const entriesMax = 500_000
/** Less progress is not worth a write. */
const savedEntriesMin = 100

export interface PlainIndexNeeds extends SubjectWalkNeeds {
  readonly feed: Pick<Feed, 'read' | 'updateHead'>
  readonly store: Pick<LocalStore, 'settings' | 'write'>
  readonly readBudget: ReadBudget
  readonly closed: AbortSignal
}

/** The last event of an aggregate that exposes someone's data. Events are removed from the start, so it goes last. */
export interface Exposure {
  readonly aggregate: AggregateKey
  readonly sequence: number
  readonly eventType: string
  readonly fields: string
}

/** The index of one aggregate type, under one version of its code. */
export class PlainIndex {
  readonly binding: AggregateBinding
  /** Identifies the code and the history. */
  readonly version: string
  readonly #needs: PlainIndexNeeds
  readonly #setting: string
  /** By the reference of a subject, the id of a key, or the name of an aggregate whose event has no known subject. */
  readonly #exposures = new Map<string, Exposure[]>()
  #entries = 0
  /** Invariant: all events up to these indexes are in `#exposures`, if they expose anything. */
  readonly #reached: Map<number, number>
  #unsavedEntries = 0
  #scanning: Promise<void> | undefined

  constructor(needs: PlainIndexNeeds, binding: AggregateBinding, version: string) {
    this.#needs = needs
    this.binding = binding
    this.version = version
    this.#setting = `withoutPlainData.${binding.definition.type}`
    const saved = JSON.parse(needs.store.settings().get(this.#setting) ?? '{}') as {
      readonly version?: string
      readonly reached?: readonly [number, number][]
    }
    this.#reached = new Map(saved.version === version ? saved.reached : [])
  }

  find = (owner: string): readonly Exposure[] => this.#exposures.get(owner) ?? []

  /** Resolves once the index covers these heads. Callers share one scan, which continues if they stop waiting. */
  async cover(heads: ReadonlyMap<number, number>): Promise<void> {
    while ([...heads].some(([partition, head]) => head > (this.#reached.get(partition) ?? 0))) {
      this.#scanning ??= this.#scan(heads).finally(() => {
        this.#scanning = undefined
      })
      await this.#scanning
    }
  }

  async #scan(heads: ReadonlyMap<number, number>): Promise<void> {
    for (const [partition, head] of heads) await this.#scanPartition(partition, head)
    if (this.#entries > 0 || this.#unsavedEntries < savedEntriesMin) return
    this.#unsavedEntries = 0
    const saved = JSON.stringify({ version: this.version, reached: [...this.#reached] })
    await this.#needs.store.write({ partitions: [], snapshots: [], settings: { [this.#setting]: saved } })
  }

  async #scanPartition(partition: number, head: number): Promise<void> {
    const { feed, clock, readBudget, closed } = this.#needs
    const { definition } = this.binding
    const filter = { aggregateTypes: [definition.type] }
    const late = () => new GlynError('TIMEOUT', `partition ${partition} cannot be read`)
    /** The last sequence that was replayed, by aggregate id. It only saves repeating a replay. */
    const replayed = new Map<string, number>()
    feed.updateHead(partition, head)
    for (let afterIndex = this.#reached.get(partition) ?? 0; afterIndex < head;) {
      await readBudget.nextPage('awaited')
      const range = { afterIndex, limit: pageEvents, filter }
      const read = (signal: AbortSignal) => feed.read(partition, range, { signal })
      const { events, throughIndex } = await withHardDeadline(clock, pageTimeoutMs, read, {
        late,
        outer: closed,
      })
      if (throughIndex <= afterIndex) await pause(clock, pollIntervalMs, closed)
      const rows = events.filter(row => row.aggregateType === definition.type && !isOwnEvent(row.type))
      for (const { aggregateId: id, sequence } of this.#indexPage(rows)) {
        if (replayed.size >= entriesMax) replayed.clear()
        if (sequence > (replayed.get(id) ?? 0)) replayed.set(id, await this.#indexAggregate(id))
      }
      this.#unsavedEntries += Math.max(0, throughIndex - afterIndex)
      afterIndex = Math.max(afterIndex, throughIndex)
      this.#reached.set(partition, afterIndex)
    }
  }

  /** Returns the rows whose subject depends on a state, which only a replay of their aggregate can provide. */
  #indexPage(rows: readonly StoredEvent[]): readonly StoredEvent[] {
    const { definition } = this.binding
    const needState: StoredEvent[] = []
    replayPage(this.#needs.codeGuard, definition, rows, row => {
      if (isLikeSealed(row.data)) {
        const sealed = parseSealed(row.data)
        if (sealed !== undefined) this.#add(sealed.keys[0], row, keptPersonalFields(definition, row, sealed))
      } else if (!subjectTakesState(definition))
        this.#addPlain(row, referenceOfPlain(this.#needs, definition, row))
      else if (Object.values(fieldsInPlainEvent(definition, row)).flat().length > 0) needState.push(row)
    })
    return needState
  }

  /** Returns the last sequence that it has read. */
  async #indexAggregate(id: string): Promise<number> {
    const { definition } = this.binding
    let last = 0
    await walkSubjects(this.#needs, definition, id, this.#needs.closed, (row, reference) => {
      if (row.key === undefined && row.isErased !== true) this.#addPlain(row, reference)
      last = row.sequence
      return true
    })
    return last
  }

  #addPlain(row: StoredEvent, reference: string | undefined): void {
    const { personal, unclassified } = fieldsInPlainEvent(this.binding.definition, row)
    if (reference === undefined) this.#add(aggregateNameOfRow(row), row, personal)
    else this.#add(reference, row, [...personal, ...unclassified])
  }

  #add(owner: string | undefined, row: StoredEvent, fields: readonly string[]): void {
    if (owner === undefined || fields.length === 0) return
    const { aggregateType: type, aggregateId: id, sequence, type: eventType } = row
    if (this.#entries >= entriesMax)
      throw new GlynError('INVALID_ARGUMENT', `more than ${entriesMax} aggregates of ${type} have such data`)
    const known = this.#exposures.getOrInsert(owner, [])
    const at = known.findLastIndex(({ aggregate }) => aggregate.id === id)
    if (sequence <= (known[at]?.sequence ?? 0)) return
    if (at === -1) this.#entries += 1
    const exposure = { aggregate: { type, id }, sequence, eventType, fields: [...new Set(fields)].join(', ') }
    known[at === -1 ? known.length : at] = exposure
  }
}
