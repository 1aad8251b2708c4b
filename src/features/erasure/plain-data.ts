// Names the events in which a subject's data is stored as plain text, so that `forget` stays unfinished until an operator
// has deleted or accepted them.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { UnencryptedData } from '../../api/history/erasure-reports.ts'
import { callTimeoutMs } from '../../api/timeouts.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { GlynError, isGlynError } from '../../core/errors.ts'
import { quoted } from '../../machine/shell-syntax.ts'
import type { LogCopy } from '../../readers/log-copy.ts'
import { referenceOf } from '../../store/event-cipher.ts'
import type { KeyStore } from '../../store/key-store.ts'
import { withLinkedSignal } from '../../time/linked-signal.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import type { Deadline } from './early-keys.ts'
import type { Erasure } from './erasure.ts'
import { type Exposure, PlainIndex, type PlainIndexNeeds } from './plain-index.ts'
import { walkSubjects } from './walk-subjects.ts'

/** The search gets this long even if the keys have used up the caller's time. It fits into the grace period of clients. */
const searchMsMin = 400

export interface PlainDataNeeds extends PlainIndexNeeds {
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly keys: Pick<KeyStore, 'keysOf' | 'isForgotten'>
  readonly erasure: Pick<Erasure, 'mark'>
  readonly logCopy: Pick<LogCopy, 'head'>
  readonly dataPartitions: () => readonly number[]
  /** Changes when a restore or a recovery reuses the indexes of the log. */
  readonly history: () => string | undefined
}

export interface PlainData {
  readonly pending: readonly UnencryptedData[]
  /** Describes what an operator has accepted. */
  readonly accepted: readonly string[]
}

export type FindPlainData = (
  reference: string,
  options: Deadline & { readonly accepts?: boolean },
) => Promise<PlainData>

/** `name` identifies what an operator accepts. It is absent if waiting will help. */
type Finding = UnencryptedData & {
  readonly name?: string
  readonly advice: string
  readonly isShared?: boolean
}

/** Is recorded like an acceptance, and says that `forget` has found the subject in plain events of this aggregate type. */
export const plainTypeMark = (reference: string, type: string): string =>
  referenceOf(reference, `type ${type}`)

export function createPlainDataFinder(needs: PlainDataNeeds): FindPlainData {
  const { clock, keys } = needs
  let indexes: readonly PlainIndex[] = []

  /** Code may be reloaded, and then needs a new index. */
  function currentIndexes(): readonly PlainIndex[] {
    indexes = [...needs.aggregates.values()].flatMap(binding => {
      const { definition, definitionId, recordHash, codeHash } = binding
      if (definition.subject === undefined) return []
      const version = [definition.type, definitionId, recordHash ?? codeHash, needs.history()].join(' ')
      return indexes.find(one => one.version === version) ?? new PlainIndex(needs, binding, version)
    })
    return indexes
  }

  /** An event without a known subject may be about anyone who has other events in its aggregate. */
  function exposuresIn(index: PlainIndex, reference: string): readonly Exposure[] {
    const own = keys.keysOf(reference)
    const found = [reference, ...own.map(({ id }) => id)].flatMap(index.find)
    const names = new Set([...own, ...found].map(({ aggregate }) => aggregateName(aggregate)))
    const all = [...found, ...[...names].flatMap(index.find)].sort((a, b) => a.sequence - b.sequence)
    return [...new Map(all.map(one => [one.aggregate.id, one])).values()]
  }

  /** Returns nothing if the events have been removed since the scan. */
  async function describe(
    { binding: { definition } }: PlainIndex,
    { aggregate, sequence, eventType, fields }: Exposure,
    { reference, signal }: { readonly reference: string; readonly signal: AbortSignal },
  ): Promise<readonly Finding[]> {
    const range = { fromSequence: sequence, limit: 1 }
    const { events } = await needs.reads.loadEvents(aggregate, range, { timeoutMs: callTimeoutMs, signal })
    if (events[0]?.sequence !== sequence) return []
    const own = new Set(keys.keysOf(reference).map(({ id }) => id))
    let isUnshared = true
    await walkSubjects(needs, definition, aggregate.id, signal, (row, found) => {
      isUnshared = row.key === undefined ? found === reference : own.has(row.key)
      return isUnshared
    })
    const text = `${aggregateName(aggregate)} has personal data in plain text, most recently in event ${sequence} (${eventType}: ${fields})`
    const advice = isUnshared
      ? `All its events are about this subject. Remove them with \`glyn-node delete ${aggregate.type} ${quoted(aggregate.id)}\` and discard the backups that contain them, or accept that they remain`
      : 'The aggregate also has events that are not about this subject, so it must stay. Carry its state forward so that the old events are removed, or accept that they remain'
    return [{ aggregate, text, advice, name: text, isShared: !isUnshared }]
  }

  /** A carry removes the events of a shared aggregate, but rebuilds no query. A mark remembers that there were such events. */
  async function afterCarry(
    type: string,
    reference: string,
    found: readonly Finding[],
  ): Promise<readonly Finding[]> {
    const mark = referenceOf(reference, `shared ${type}`)
    if (found.some(({ isShared }) => isShared)) {
      if (keys.isForgotten(reference) && !keys.isForgotten(mark)) await needs.erasure.mark(mark)
      return []
    }
    if (!keys.isForgotten(mark)) return []
    const text = `events of a shared ${type} with personal data in plain text are removed, but the queries that have read them may still hold the data`
    const advice = 'Run `glyn-node queries rebuild` for those queries on each node, and then accept this'
    return [{ aggregate: null, text, advice, name: text }]
  }

  async function search(reference: string, signal: AbortSignal): Promise<readonly Finding[]> {
    const partitions = needs.dataPartitions()
    const headOf = async (partition: number) =>
      [partition, await needs.logCopy.head(partition, signal)] as const
    const heads = new Map(await Promise.all(partitions.map(headOf)))
    const findings: Finding[] = []
    for (const index of currentIndexes()) {
      await index.cover(heads).catch((error: unknown) => findings.push(unsearched(error)))
      const found: Finding[] = []
      for (const exposure of exposuresIn(index, reference))
        found.push(...(await describe(index, exposure, { reference, signal })))
      findings.push(...found, ...(await afterCarry(index.binding.definition.type, reference, found)))
    }
    return findings
  }

  return async (reference, { timeoutMs, signal, accepts = false }) => {
    if (currentIndexes().length === 0) return { pending: [], accepted: [] }
    const late = () => new GlynError('TIMEOUT', 'the search is still running')
    const findings = await withLinkedSignal([needs.closed, signal], outer =>
      withHardDeadline(clock, Math.max(searchMsMin, timeoutMs), ending => search(reference, ending), {
        late,
        outer,
      }),
    ).catch((error: unknown) => {
      signal?.throwIfAborted()
      return [unsearched(error)]
    })
    // An acceptance is stored like an erased subject without keys, so it reaches every member and the key copy.
    const markOf = (name: string): string => referenceOf(reference, name)
    const marks = findings.flatMap(({ name }) => (name === undefined ? [] : markOf(name)))
    if (accepts) await Promise.all(marks.map(needs.erasure.mark))
    const isAccepted = ({ name }: Finding): boolean => name !== undefined && keys.isForgotten(markOf(name))
    return {
      pending: findings
        .filter(one => !isAccepted(one))
        .map(({ aggregate, text, advice }) => ({ aggregate, text: `${text}. ${advice}` })),
      accepted: findings.filter(isAccepted).map(({ text }) => `${text}. An operator has accepted that`),
    }
  }
}

function unsearched(error: unknown): Finding {
  if (!isGlynError(error)) throw error
  const text = `the history is not completely searched for personal data in plain text: ${error.message}`
  return error.retryable
    ? { aggregate: null, text, advice: 'Try again later' }
    : { aggregate: null, text, advice: 'Fix that, or accept that such data may remain', name: error.code }
}
