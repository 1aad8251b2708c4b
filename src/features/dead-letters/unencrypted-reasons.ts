// Finds failure reasons that earlier releases stored unencrypted. The log is immutable, so `forget` reports them.

import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { reasonNotKept } from '../../core/aggregate/outcome.ts'
import { partitionOf } from '../../core/partitions/partition-of.ts'
import {
  type ParkedChange,
  parkedType,
  parseParkedListId,
  type StoredParkedEvent,
} from '../../readers/dead-letters/parked-events.ts'
import { type RefusedCommand, refusedType } from '../../readers/dead-letters/refused-commands.ts'
import { readerOfKey } from '../../readers/reactions/checkpoint/checkpoint-keys.ts'
import type { LocalStore } from '../../store/store.ts'

/** The page size for reads. */
const pageMax = 1000

interface Reason {
  readonly aggregate: AggregateKey
  readonly message: string
}

/** Returns the readers that stored such reasons. `about` holds aggregates as `type/id`. */
export function findUnencryptedReasons(
  store: Pick<LocalStore, 'aggregates' | 'readAggregate'>,
  about: ReadonlySet<string>,
  partitions: number,
): readonly string[] {
  const isPlain = ({ aggregate, message }: Reason): boolean =>
    message !== reasonNotKept && about.has(aggregateName(aggregate))
  const found = new Set<string>()
  for (const key of listsOf(store, parkedType)) {
    const { owner, partition } = parseParkedListId(key.id)
    const reasons = eventsOf(store, key, partition).flatMap(
      data => ((data as ParkedChange).set ?? []) as readonly StoredParkedEvent[],
    )
    const { kind, name } = readerOfKey(owner)
    if (reasons.some(isPlain)) found.add(`${kind} ${name}`)
  }
  for (const key of listsOf(store, refusedType)) {
    const reasons = eventsOf(store, key, partitionOf(key, partitions)) as readonly Partial<RefusedCommand>[]
    const isOne = ({ aggregate, message }: Partial<RefusedCommand>): boolean =>
      aggregate !== undefined && message !== undefined && isPlain({ aggregate, message })
    if (reasons.some(isOne)) found.add(`process ${key.id}`)
  }
  return [...found]
}

function* listsOf(store: Pick<LocalStore, 'aggregates'>, type: string): Generator<AggregateKey> {
  for (let after: AggregateKey | undefined; ;) {
    const page = store.aggregates({ type, limit: pageMax, ...(after === undefined ? {} : { after }) })
    yield* page
    after = page.at(-1)
    if (page.length < pageMax) return
  }
}

function eventsOf(
  store: Pick<LocalStore, 'readAggregate'>,
  key: AggregateKey,
  partition: number,
): readonly unknown[] {
  const found: unknown[] = []
  for (let fromSequence = 1; ;) {
    const range = { partition, fromSequence, throughIndex: Number.MAX_SAFE_INTEGER, limit: pageMax }
    const rows = store.readAggregate(key, range)
    for (const { data } of rows) found.push(JSON.parse(data))
    fromSequence = (rows.at(-1)?.sequence ?? 0) + 1
    if (rows.length < pageMax) return found
  }
}
