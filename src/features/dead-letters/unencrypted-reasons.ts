// Finds failure reasons that earlier releases stored unencrypted. The log is immutable, so `forget` reports them.

import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { reasonNotKept } from '../../core/aggregate/outcome.ts'
import { partitionOf } from '../../core/partitions/partition-of.ts'
import { type ParkedChange, parkedType, parseParkedListId } from '../../readers/dead-letters/parked-events.ts'
import { refusedType } from '../../readers/dead-letters/refused-commands.ts'
import { readerOfKey } from '../../readers/reactions/checkpoint/checkpoint-keys.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { LocalStore } from '../../store/store.ts'
import type { ReadBudget } from '../../time/read-budget.ts'

const pageMax = 200

interface Reason {
  readonly aggregate?: AggregateKey
  readonly message?: string
}

interface List {
  readonly key: AggregateKey
  readonly partition: number
  readonly reader: string
  reasonsOf(data: unknown): readonly Reason[]
}

interface PlainReasonsNeeds {
  readonly store: Pick<LocalStore, 'aggregates' | 'readAggregate'>
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly readBudget: ReadBudget
  readonly partitions: number
}

/** The function returns the readers that have stored such reasons about these aggregates. */
export function createPlainReasonFinder(
  needs: PlainReasonsNeeds,
): (about: readonly AggregateKey[]) => Promise<readonly string[]> {
  /** By list: the aggregate types with such reasons up to a sequence. Usually none of them has a subject, so only new events are read. */
  const known = new Map<string, { readonly types: Set<string>; sequence: number }>()

  async function hasReason(list: List, about: readonly AggregateKey[], names: ReadonlySet<string>) {
    const { key, partition } = list
    const read = known.getOrInsertComputed(aggregateName(key), () => ({ types: new Set(), sequence: 0 }))
    for (let after = about.some(({ type }) => read.types.has(type)) ? 0 : read.sequence; ;) {
      const range = {
        partition,
        fromSequence: after + 1,
        throughIndex: Number.MAX_SAFE_INTEGER,
        limit: pageMax,
      }
      const rows = needs.store.readAggregate(key, range)
      const plain = rows
        .flatMap(({ data }) => list.reasonsOf(JSON.parse(data)))
        .flatMap(({ aggregate, message }) => (message === reasonNotKept ? [] : (aggregate ?? [])))
      for (const { type } of plain) read.types.add(type)
      after = rows.at(-1)?.sequence ?? after
      // A new leader may replace the entries that are not committed.
      const commitIndex = needs.engine.status(partition)?.commitIndex ?? 0
      read.sequence = Math.max(read.sequence, rows.findLast(row => row.index <= commitIndex)?.sequence ?? 0)
      if (plain.some(aggregate => names.has(aggregateName(aggregate)))) return true
      if (rows.length < pageMax) return false
      await needs.readBudget.nextPage('awaited')
    }
  }

  return async about => {
    const names = new Set(about.map(aggregateName))
    const found = new Set<string>()
    for (const list of allLists(needs)) if (await hasReason(list, about, names)) found.add(list.reader)
    return [...found]
  }
}

function* allLists({ store, partitions }: PlainReasonsNeeds): Generator<List> {
  for (const key of listsOf(store, parkedType)) {
    const { owner, partition } = parseParkedListId(key.id)
    const { kind, name } = readerOfKey(owner)
    yield { key, partition, reader: `${kind} ${name}`, reasonsOf: data => (data as ParkedChange).set ?? [] }
  }
  for (const key of listsOf(store, refusedType)) {
    const partition = partitionOf(key, partitions)
    yield { key, partition, reader: `process ${key.id}`, reasonsOf: data => [data as Reason] }
  }
}

function* listsOf(store: Pick<LocalStore, 'aggregates'>, type: string): Generator<AggregateKey> {
  for (let after: AggregateKey | undefined; ;) {
    const page = store.aggregates({ type, limit: pageMax, ...(after === undefined ? {} : { after }) })
    yield* page
    after = page.at(-1)
    if (page.length < pageMax) return
  }
}
