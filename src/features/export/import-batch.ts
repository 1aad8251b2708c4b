// Writes the commands of an export in order, and stops an aggregate at its first conflict. A command written after a
// conflict would build on the wrong history.
//
// An aggregate's commands are sent together only if the aggregate is known to end just before the first of them.
// Otherwise the last command is sent first as a probe, with an expected sequence that no aggregate has. The probe
// writes nothing, and its result shows either that the command exists or the aggregate's current sequence. Commands up
// to that sequence can only be duplicates or conflicts.
import { LRUCache } from 'lru-cache'
import { asImported } from '../../api/commands/check-append.ts'
import type { GivenAppend, GivenAppendResult } from '../../api/node-api.ts'
import { removedEventType, withoutOwnMetadata } from '../../core/aggregate/system-types.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import { hashOfEvent } from '../../store/content-hash.ts'
import { toExactEnvelope } from '../../store/event-envelope.ts'
import { dataToAppend, forgottenIn } from './erasure-notices.ts'
import { type ImportCommand, splitCommands } from './split-commands.ts'

export type { ImportCommand }

export interface Conflict {
  readonly aggregate: EventEnvelope['aggregate']
  readonly commandId: string
  readonly line: number
  readonly expected: number
  /** The aggregate's current sequence. Null if the command already exists with different events. */
  readonly found: number | null
}

export interface BatchResult {
  readonly appended: number
  readonly there: number
  /** The first conflict of each aggregate. */
  readonly conflicts: readonly Conflict[]
}

/** `isOrdered` is set for the appends that can write. Readers must receive those in the order of the list. */
export type SendAppends = (
  appends: readonly GivenAppend[],
  isOrdered?: boolean,
) => Promise<readonly GivenAppendResult[]>

export interface ImportWriter {
  /**
   * Writes commands, which readers will receive in this order. Throws what `send` throws, after which the same commands can be
   * written again.
   */
  write(commands: readonly ImportCommand[]): Promise<BatchResult>
}

/** No aggregate reaches this sequence. */
export const probeSequence = Number.MAX_SAFE_INTEGER - 1
/** The number of aggregates whose last sequence is cached. Others are probed. */
const cachedSequencesMax = 100_000
/** Commands are batched up to this many events or bytes, so that one round trip serves many partitions. */
const appendEvents = 2000
const appendBytes = 4 * 1024 * 1024

interface Group {
  readonly name: string
  readonly commands: readonly ImportCommand[]
  /** The first conflict, if any. */
  conflict: Conflict | null
  /** The number of commands that were written or found to exist. */
  done: number
}

export function createImportWriter(send: SendAppends): ImportWriter {
  /** The last sequence of each aggregate whose last command this import wrote. */
  const ends = new LRUCache<string, number>({ max: cachedSequencesMax })

  async function write(commands: readonly ImportCommand[]): Promise<BatchResult> {
    const counts = { appended: 0, there: 0 }
    const groups = groupsOf(commands)
    const unknown = groups.filter(({ name, commands: own }) => ends.get(name) !== expectedOf(own[0]))
    const reached = await probe(unknown)
    await settle(
      unknown.map(group => ({ group, count: countExisting(group, reached.get(group) ?? 0) })),
      counts,
    )
    await settle(
      groups.map(group => ({ group, count: group.commands.length })),
      counts,
      new Map(commands.map((command, at) => [command, at])),
    )
    return { ...counts, conflicts: groups.flatMap(({ conflict }) => conflict ?? []) }
  }

  /** Returns the current sequence of each aggregate. */
  async function probe(groups: readonly Group[]): Promise<ReadonlyMap<Group, number>> {
    if (groups.length === 0) return new Map()
    const results = await send(
      groups.map(({ commands }) => ({ ...toAppend(commands.at(-1)), expectedSequence: probeSequence })),
    )
    return new Map(
      groups.map((group, index) => {
        const result = results[index]
        const last = group.commands.at(-1)?.events.at(-1)?.sequence ?? 0
        return [group, result?.type === 'conflict' ? result.sequence : last]
      }),
    )
  }

  /** Sends the unsettled commands among the first `count` of each group. Groups with a conflict are skipped. */
  async function settle(
    wanted: readonly { readonly group: Group; readonly count: number }[],
    counts: { appended: number; there: number },
    order?: ReadonlyMap<ImportCommand, number>,
  ): Promise<void> {
    const sent = wanted.flatMap(({ group, count }) =>
      group.conflict === null
        ? group.commands.slice(group.done, count).map(command => ({ group, command }))
        : [],
    )
    if (sent.length === 0) return
    if (order !== undefined) sent.sort((a, b) => (order.get(a.command) ?? 0) - (order.get(b.command) ?? 0))
    // A failed call may have written some commands, so the cached sequences are dropped first.
    for (const { group } of sent) ends.delete(group.name)
    const results = await send(
      sent.map(({ command }) => toAppend(command)),
      order !== undefined,
    )
    for (const [index, { group, command }] of sent.entries()) {
      if (group.conflict !== null) continue
      const result = results[index]
      group.conflict = conflictOf(command, result)
      if (group.conflict !== null) continue
      group.done += 1
      counts[result?.type === 'appended' ? 'appended' : 'there'] += 1
      if (result?.type === 'appended') ends.set(group.name, command.events.at(-1)?.sequence ?? 0)
    }
    for (const { group } of sent) if (group.conflict !== null) ends.delete(group.name)
  }

  let last: ImportCommand | undefined
  return {
    async write(commands) {
      const result = await write(splitCommands(commands, last))
      last = commands.at(-1) ?? last
      return result
    },
  }
}

export async function* inBatches(
  commands: AsyncIterable<ImportCommand> | Iterable<ImportCommand>,
): AsyncGenerator<readonly ImportCommand[]> {
  let batch: ImportCommand[] = []
  let size = { events: 0, bytes: 0 }
  for await (const command of commands) {
    batch.push(command)
    size.events += command.events.length
    for (const { data, metadata } of command.events) size.bytes += stringifyStored([data, metadata]).length
    if (size.events < appendEvents && size.bytes < appendBytes) continue
    yield batch
    batch = []
    size = { events: 0, bytes: 0 }
  }
  if (batch.length > 0) yield batch
}

function groupsOf(commands: readonly ImportCommand[]): Group[] {
  const groups = new Map<string, ImportCommand[]>()
  for (const command of commands) {
    const { type = '', id = '' } = command.events[0]?.aggregate ?? {}
    const name = `${type}\u0000${id}`
    groups.getOrInsert(name, []).push(command)
  }
  return [...groups].map(([name, own]) => ({ name, commands: own, conflict: null, done: 0 }))
}

const expectedOf = (command: ImportCommand | undefined): number => (command?.events[0]?.sequence ?? 1) - 1

/**
 * Counts the commands that start before the end of the aggregate. They are duplicates or conflicts, and write nothing.
 */
const countExisting = ({ commands }: Group, sequence: number): number =>
  commands.filter(command => expectedOf(command) < sequence).length

export function toAppend(command: ImportCommand | undefined): GivenAppend {
  const [first] = command?.events ?? []
  if (command === undefined || first === undefined)
    throw new Error('a command of an export has one event at least')
  return asImported({
    aggregate: first.aggregate,
    expectedSequence: first.sequence - 1,
    commandId: first.commandId,
    timeMs: Date.parse(first.time),
    metadata: JSON.stringify(first.metadata),
    events: command.events.map(event => ({
      type: event.type,
      version: event.version,
      data: dataToAppend(event, stringifyStored(event.data)),
    })),
  })
}

function conflictOf({ events, line }: ImportCommand, result: GivenAppendResult | undefined): Conflict | null {
  const [first] = events
  if (first === undefined || result === undefined || result.type === 'appended') return null
  const { aggregate, commandId, sequence } = first
  const conflict = { aggregate, commandId, line, expected: sequence - 1 }
  if (result.type === 'conflict') return { ...conflict, found: result.sequence }
  const stored = result.events.map(toExactEnvelope)
  const isSame =
    stored.length === events.length &&
    events.every((event, index) => {
      const other = stored[index]
      return (
        other !== undefined &&
        (isSameEvent(other, event) || isSameButErased(other, event) || isSameRemoval(other, event))
      )
    })
  return isSame ? null : { ...conflict, found: null }
}

/**
 * If the file does not name an event's author, the stored event names the access token of the import, which the
 * comparison ignores.
 */
function isSameEvent(stored: EventEnvelope, event: EventEnvelope): boolean {
  const isSigned = withoutOwnMetadata(event.metadata) !== event.metadata
  const metadata = isSigned ? stored.metadata : withoutOwnMetadata(stored.metadata)
  return hashOfEvent({ ...stored, metadata }) === hashOfEvent(event)
}

/**
 * Whether the store or the file has erased this event, or both have its notice. It then counts as already imported.
 * `import-erasures.ts` deals with data that is readable only in the store.
 */
function isSameButErased(stored: EventEnvelope, event: EventEnvelope): boolean {
  // The two clusters may have erased different versions of the event.
  if (stored.isErased || event.isErased) return stored.sequence === event.sequence
  const [here, there] = [stored, event].map(forgottenIn)
  if (here === undefined && there === undefined) return false
  return stored.sequence === event.sequence && (here ?? stored).type === (there ?? event).type
}

/** The store's own retention may have ended the aggregate too, at another time. */
const isSameRemoval = (stored: EventEnvelope, event: EventEnvelope): boolean =>
  stored.type === removedEventType && hashOfEvent({ ...stored, time: event.time }) === hashOfEvent(event)
