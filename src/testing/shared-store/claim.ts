// The type of a conformance claim, and helpers that check results and describe failures.
import { isDeepStrictEqual } from 'node:util'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { type ErrorCode, hasCode } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { partitionOf } from '../../core/partitions/partition-of.ts'
import { showValue } from '../../core/text/format.ts'
import type { Append, AppendResult, SharedStore } from '../../store/shared-store.ts'

/** A requirement that every shared store must meet, with its check. */
export interface SharedStoreClaim {
  /** The requirement as a sentence. */
  readonly name: string
  /** Throws an error that describes the operation and its result if the store violates the requirement. */
  readonly check: (world: ClaimContext) => Promise<void>
}

/** Provides a claim with stores, all of which are closed afterwards. */
export interface ClaimContext {
  /** Returns an open store on the claim's data. Each call returns a new object, as each node would have. */
  open(): Promise<SharedStore>
  /** Like `open`, but returns the store unopened. */
  unopened(): Promise<SharedStore>
}

/** The binding that the suite opens every store with. */
export const binding = { scope: 'conformance', partitions: 4 } as const

interface Finding {
  /** The operation that the suite performed. */
  readonly did: string
  readonly expected: string
  readonly came: string
  /** A suggested fix for the store's author. */
  readonly advice: string
}

export class BrokenClaim extends Error {
  override readonly name = 'BrokenClaim'
  readonly finding: Finding

  constructor(finding: Finding) {
    super(
      `action:   ${finding.did}\nexpected: ${finding.expected}\nactual:   ${finding.came}\nfix:      ${finding.advice}`,
    )
    this.finding = finding
  }
}

/** Throws unless `came` is deeply equal to `expected`. */
export function expectEqual(found: {
  readonly did: string
  readonly expected: unknown
  readonly came: unknown
  readonly advice: string
}): void {
  const { did, expected, came, advice } = found
  if (isDeepStrictEqual(came, expected)) return
  throw new BrokenClaim({ did, advice, ...differenceOf(expected, came) })
}

/** Throws unless the call fails with this code. */
export async function expectError(found: {
  readonly did: string
  readonly code: ErrorCode
  readonly call: () => Promise<unknown>
  readonly advice: string
}): Promise<void> {
  const { did, code, call, advice } = found
  const broken = (came: string): BrokenClaim =>
    new BrokenClaim({ did, expected: `a GlynError with the code ${code}`, came, advice })
  let value: unknown
  try {
    value = await call()
  } catch (error) {
    if (hasCode(error, code)) return
    throw broken(`the error ${inShort(error)}`)
  }
  throw broken(`no error, but ${inShort(value)}`)
}

/** Describes the first difference between two lists, which is more useful than printing both. */
function differenceOf(expected: unknown, came: unknown): { expected: string; came: string } {
  if (Array.isArray(expected) && Array.isArray(came)) {
    if (expected.length !== came.length) {
      const at = expected.findIndex((value, index) => !isDeepStrictEqual(came[index], value))
      const position = at === -1 ? expected.length : at
      return {
        expected: `${expected.length} items; item ${position} is ${inShort(expected[position])}`,
        came: `${came.length} items; item ${position} is ${inShort(came[position])}`,
      }
    }
    const at = expected.findIndex((value, index) => !isDeepStrictEqual(came[index], value))
    const inner = differenceOf(expected[at], came[at])
    return {
      expected: `item ${at} is ${inner.expected}`,
      came: `item ${at} is ${inner.came}`,
    }
  }
  return { expected: inShort(expected), came: inShort(came) }
}

export function inShort(value: unknown): string {
  const text =
    value instanceof Error
      ? `${(value as { code?: unknown }).code ?? value.name}: ${value.message}`
      : value === undefined
        ? 'nothing (undefined)'
        : value instanceof Map
          ? `a Map of ${JSON.stringify([...value])}`
          : showValue(value)
  return text.length > 400 ? `${text.slice(0, 300)} … (${text.length} characters)` : text
}

export const key = (id: string, type = 'account'): AggregateKey => ({ type, id })

/** Creates an append, by default of one event to `account/<id>`. */
export function appendTo(
  id: string,
  expectedSequence: number,
  commandId: string,
  more: { readonly events?: number; readonly data?: string; readonly type?: string } = {},
): Append {
  const aggregate = key(id, more.type)
  return {
    partition: partitionOf(aggregate, binding.partitions),
    aggregate,
    expectedSequence,
    commandId,
    timeMs: 1_700_000_000_123,
    metadata: '{"user":"kit"}',
    events: Array.from({ length: more.events ?? 1 }, (_, offset) => ({
      type: 'Deposited',
      version: 1,
      data: more.data ?? `{"amount":${expectedSequence + offset + 1}}`,
    })),
  }
}

/** Returns the ids of `count` aggregates in one partition. The type defaults to `account`. */
export function idsIn(partition: number, count: number, type?: string): string[] {
  const ids: string[] = []
  for (let number = 0; ids.length < count; number += 1) {
    const id = `p${partition}-${number}`
    if (partitionOf(key(id, type), binding.partitions) === partition) ids.push(id)
  }
  return ids
}

/** Returns the rows that an append stores at an index. */
export function rowsOf(append: Append, index: number): StoredEvent[] {
  return append.events.map((event, offset) => ({
    partition: append.partition,
    index,
    offset,
    aggregateType: append.aggregate.type,
    aggregateId: append.aggregate.id,
    sequence: append.expectedSequence + 1 + offset,
    type: event.type,
    version: event.version,
    data: event.data,
    metadata: append.metadata,
    commandId: append.commandId,
    timeMs: append.timeMs,
  }))
}

/** Performs an append that must succeed, and returns its rows. */
export async function mustAppendRows(store: SharedStore, append: Append): Promise<StoredEvent[]> {
  return rowsOf(append, await mustAppend(store, append))
}

/** Returns the element at an index that wraps around. */
export function at<T>(list: readonly T[], index: number): T {
  const found = list[index % list.length]
  if (found === undefined) throw new RangeError(`nothing at ${index}`)
  return found
}

/** Keeps only the fields that the interface defines, because a store may return more. */
export function plainRows(events: readonly StoredEvent[]): StoredEvent[] {
  return Array.from(events, event => ({
    partition: event.partition,
    index: event.index,
    offset: event.offset,
    aggregateType: event.aggregateType,
    aggregateId: event.aggregateId,
    sequence: event.sequence,
    type: event.type,
    version: event.version,
    data: event.data,
    metadata: event.metadata,
    commandId: event.commandId,
    timeMs: event.timeMs,
  }))
}

export function plainResults(results: readonly AppendResult[]): AppendResult[] {
  return Array.from(results, result => {
    if (result.type === 'appended') return { type: result.type, index: result.index }
    if (result.type === 'conflict') return { type: result.type, sequence: result.sequence }
    return { type: result.type, events: plainRows(result.events) }
  })
}

/** Reads a whole partition in steps of `limit`. */
export async function readWhole(store: SharedStore, partition: number, limit = 1000): Promise<StoredEvent[]> {
  const events: StoredEvent[] = []
  for (;;) {
    const more = await store.readLog(partition, { afterIndex: events.at(-1)?.index ?? 0, limit })
    if (more.length === 0) return events
    const before = events.at(-1)?.index ?? 0
    events.push(...plainRows(more))
    if ((events.at(-1)?.index ?? 0) > before) continue
    throw new BrokenClaim({
      did: `readLog(${partition}, { afterIndex: ${before}, limit: ${limit} })`,
      expected: `events with an index above ${before}`,
      came: `one with the index ${events.at(-1)?.index}`,
      advice: 'afterIndex is exclusive, and the events are in the order of (index, offset)',
    })
  }
}

/** Performs an append that must succeed, and returns its index. */
export async function mustAppend(store: SharedStore, append: Append): Promise<number> {
  const [result] = await store.append([append])
  if (result?.type === 'appended') return result.index
  const { type, id } = append.aggregate
  throw new BrokenClaim({
    did: `append ${append.events.length} events to ${aggregateName({ type, id })}, which is at expectedSequence ${append.expectedSequence}, with the new command id ${append.commandId}`,
    expected: '{"type":"appended","index":…}',
    came: inShort(result),
    advice: 'an append with the current sequence of its aggregate and a new command id must be written',
  })
}
