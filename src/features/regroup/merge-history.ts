// Reads the old partitions in the order of readers (`core/history/causal-order.ts`), one command at a time.
import { isSystemType } from '../../core/aggregate/system-types.ts'
import type { CommandRecord } from '../../core/events/record.ts'
import { mergeKeyOf } from '../../core/history/causal-order.ts'
import { createPriorityQueue } from '../../core/priority-queue.ts'
import type { Entry } from '../../raft/entry.ts'
import { decodeRecord, isWithNext } from '../../store/record-codec.ts'
import { entriesOf, type OldPartition } from './read-history.ts'

export interface OldEntry {
  readonly partition: number
  readonly index: number
  readonly payload: Uint8Array
  readonly record: CommandRecord
}

export type OldCommand =
  /** A command has several entries if it has changed several aggregates. */
  | { readonly type: 'command'; readonly entries: readonly [OldEntry, ...OldEntry[]] }
  /** The placeholder of removed events. */
  | { readonly type: 'removed'; readonly source: OldPartition; readonly payload: Uint8Array }

interface Head {
  readonly partition: number
  readonly rest: Generator<OldCommand, void>
  readonly command: OldCommand
  readonly key: number
}

export function* mergeHistory(partitions: readonly OldPartition[]): Generator<OldCommand, void> {
  const queue = createPriorityQueue<Head>(
    (one, other) => one.key < other.key || (one.key === other.key && one.partition < other.partition),
  )
  function advance({ partition, rest }: Pick<Head, 'partition' | 'rest'>): void {
    const { done, value: command } = rest.next()
    if (done !== true) queue.push({ partition, rest, command, key: keyOf(command) })
  }
  for (const source of partitions) advance({ partition: source.state.partition, rest: commandsOf(source) })
  for (let head = queue.pop(); head !== undefined; head = queue.pop()) {
    yield head.command
    advance(head)
  }
}

/** Readers skip system entries, so the time of one without a stamp must not delay the events behind it. */
function keyOf(command: OldCommand): number {
  if (command.type === 'removed') return Number.NEGATIVE_INFINITY
  const [{ record }] = command.entries
  return record.stamp === undefined && isSystemType(record.aggregate.type)
    ? Number.NEGATIVE_INFINITY
    : mergeKeyOf(record)
}

function* commandsOf(source: OldPartition): Generator<OldCommand, void> {
  const { partition } = source.state
  let entries: [OldEntry, ...OldEntry[]] | undefined
  const isLast = ({ kind, payload }: Entry): boolean => kind !== 'command' || !isWithNext(payload)
  for (const entry of entriesOf(source)) {
    const { kind, index, payload } = entry
    if (kind === 'command') {
      const one = { partition, index, payload, record: decodeRecord(payload) }
      if (entries === undefined) entries = [one]
      else entries.push(one)
    }
    if (entries !== undefined && isLast(entry)) {
      yield { type: 'command', entries }
      entries = undefined
    }
    if (kind === 'removed') yield { type: 'removed', source, payload }
  }
  if (entries !== undefined) yield { type: 'command', entries }
}
