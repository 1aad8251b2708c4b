// Translates how long events have waited for their removal. The new samples never make an event older than it was.
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { type Released, releasedEventType } from '../../core/aggregate/system-types.ts'
import type { CommandRecord } from '../../core/events/record.ts'
import {
  type RetentionScanned,
  type RuleTarget,
  retentionKey,
  scannedEventType,
  targetOfRule,
} from '../retention/index.ts'
import { locate } from './layout.ts'
import type { OldEntry } from './merge-history.ts'
import type { NewLogs } from './new-logs.ts'
import type { OldHistory } from './read-history.ts'

/** A new sample is taken when the waiting time has fallen by this fraction of the longest one. */
const precision = 1 / 100

/** The events of one rule that wait in one new partition. */
interface Waiting {
  readonly through: number
  /** Every event up to the index has waited at least that long. */
  readonly samples: { index: number; waitedMs: number; readonly firstWaitedMs: number }[]
}

interface MovedRule extends RuleTarget {
  readonly key: string
  /** By new partition. */
  readonly waiting: Map<number, Waiting>
}

export class MovedRetention {
  readonly #old: OldHistory
  readonly #logs: NewLogs
  /** By aggregate type. */
  readonly #rules: ReadonlyMap<string, readonly MovedRule[]>

  constructor(old: OldHistory, logs: NewLogs, aggregates: readonly AnyAggregate[]) {
    this.#old = old
    this.#logs = logs
    const keys = new Set(old.partitions.flatMap(({ state }) => Object.keys(state.retention.rules)))
    const rules = [...keys].map(key => ({ key, ...targetOfRule(key, aggregates), waiting: new Map() }))
    this.#rules = Map.groupBy(rules, ({ type }) => type)
  }

  /** Takes a copied entry with its new position. */
  take(from: OldEntry, partition: number, index: number): void {
    const { record } = from
    for (const { key, matches, mayMatchOthers, waiting } of this.#rules.get(record.aggregate.type) ?? []) {
      const { ageMs = 0, rules = {} } = this.#old.partitions[from.partition - 1]?.state.retention ?? {}
      const { through = 0, seen = [] } = rules[key] ?? {}
      if (from.index <= through) continue
      const isMatch = record.events.some(matches)
      if ((isMatch || mayMatchOthers) && !waiting.has(partition))
        waiting.set(partition, { through: index - 1, samples: [] })
      // No sample was taken for other events, so their short waiting time would become that of all later ones.
      if (!isMatch) continue
      const [, seenMs = ageMs] = seen.find(([head]) => head >= from.index) ?? []
      addSample(waiting.get(partition) as Waiting, index, ageMs - seenMs)
    }
  }

  /** Divides a record of the old retention aggregate, if it releases events. */
  divide({ events }: CommandRecord): void {
    for (const event of events) {
      if (event.type !== releasedEventType) continue
      const { type, through: all } = JSON.parse(event.data) as Released
      for (const [partition, through] of Map.groupBy(all, ([id]) => locate(this.#old.settings, { type, id })))
        this.#logs.write(partition, retentionKey(partition), {
          type: releasedEventType,
          data: { type, through } satisfies Released,
        })
    }
  }

  write(end: (partition: number) => number): void {
    const rules = [...this.#rules.values()].flat()
    const ageMs = Math.max(...this.#old.partitions.map(({ state }) => state.retention.ageMs))
    for (const partition of rules.length === 0 ? [] : this.#logs.partitions) {
      const write = (data: RetentionScanned): void =>
        this.#logs.write(partition, retentionKey(partition), { type: scannedEventType, data })
      const progressOf = ({ waiting }: MovedRule) => ({
        through: waiting.get(partition)?.through ?? end(partition),
        due: 0,
      })
      for (const rule of rules)
        for (const { index, waitedMs } of rule.waiting.get(partition)?.samples ?? [])
          if (waitedMs > 0)
            write({ ageMs: ageMs - waitedMs, rules: { [rule.key]: { ...progressOf(rule), seen: index } } })
      write({ ageMs, rules: Object.fromEntries(rules.map(rule => [rule.key, progressOf(rule)])) })
    }
  }
}

function addSample({ samples }: Waiting, index: number, ownMs: number): void {
  const last = samples.at(-1)
  const waitedMs = Math.min(ownMs, last?.waitedMs ?? ownMs)
  if (last === undefined || last.firstWaitedMs - waitedMs > precision * (samples[0]?.firstWaitedMs ?? 0))
    samples.push({ index, waitedMs, firstWaitedMs: waitedMs })
  else Object.assign(last, { index, waitedMs })
}
