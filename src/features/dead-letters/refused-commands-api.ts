// Lists, retries and drops the dead letters of process managers: refused commands, and events that a process failed on.

import { sendCommand } from '../../aggregates/remote-aggregates.ts'
import { checkPositive, checkSelection } from '../../api/check-arguments.ts'
import { createCommandId } from '../../api/command-id.ts'
import type { ParkedEventsApi } from '../../api/consumers-api.ts'
import type { ProcessesApi, RefusedOutcome, RefusedSelection } from '../../api/processes-api.ts'
import type { ParkedOptions } from '../../api/queries-api.ts'
import type { Clock } from '../../core/clock.ts'
import type { CommandEnvelope } from '../../core/command.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { passesSinceRenamed } from '../../core/event-filter.ts'
import { type Outcome, reasonNotKept } from '../../core/outcome.ts'
import { partitionOf } from '../../core/partition-of.ts'
import type { EventLocator, StoredEvent } from '../../core/record.ts'
import { forgottenEventType } from '../../core/system-types.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { ParkedAction } from '../../readers/dead-letters/parked-events.ts'
import {
  applyRefused,
  type RefusedCommand,
  type RefusedCommands,
  refusedAggregate,
  refusedKey,
} from '../../readers/dead-letters/refused-commands.ts'
import { outputAgainId, refusedId } from '../../readers/process/derived-id.ts'
import { instanceType, type Reacted } from '../../readers/process/process-aggregate.ts'
import { targetFaults } from '../../readers/process/process-sends.ts'
import { dropInputCommand, type ParkedInput, tellAgain } from '../../readers/process/process-waiting.ts'
import { readEvent } from '../../readers/read-event.ts'
import type { LocalStore } from '../../store/store.ts'
import type { AggregateApi } from '../commands/aggregate-api.ts'

const listTimeoutMs = 10_000
/** A thousand commands may have to be sent. */
const handleTimeoutMs = 60_000
/** How long `status` waits for a list of which this node has no replica. */
const countTimeoutMs = 1000
const eventsPerRead = 1000

interface ProcessesInit {
  readonly parts: NodeParts
  readonly store: Pick<LocalStore, 'readAggregate'>
  readonly clock: Clock
  readonly partitions: number
  readonly aggregates: Pick<AggregateApi, 'loadAggregate' | 'loadEvents'>
  /**
   * Whether this aggregate type has a `subject`. Its reasons may contain personal data and are not stored in the list.
   */
  readonly isPersonal: (type: string) => boolean
  /** Defaults to random ids. */
  readonly createCommandId?: () => string
}

export function createProcessesApi(
  init: ProcessesInit & {
    /** The parked events for which `correlate` threw. */
    readonly unclear: ParkedEventsApi
  },
): ProcessesApi {
  const { clock, aggregates, createCommandId: createId = createCommandId } = init
  const { router, host, remote, reactions, partitionOf } = init.parts
  const parts = { router, host: () => host, remote, partitionOf }

  /** Returns the original name of the process, under which its data is stored. */
  const storedName = (name: string): string =>
    reactions.processNames().find(each => each.name === name)?.formerly ?? name

  async function load(name: string, options: ParkedOptions): Promise<readonly RefusedCommand[]> {
    const { type, id } = refusedKey(storedName(name))
    const { state, sequence } = await aggregates.loadAggregate(type, id, options)
    const known = reactions.processNames()
    if (sequence === 0 && !known.some(process => process.name === name || process.formerly === name)) {
      const allowed = known.map(process => process.name)
      throw new GlynError(
        'ENTITY_NOT_FOUND',
        `no process ${JSON.stringify(name)}; loaded: ${allowed.join(', ') || 'none'}`,
        { details: { allowed } },
      )
    }
    return Object.values(state as RefusedCommands)
  }

  async function settle(name: string, { entry }: RefusedCommand, options: Deadline): Promise<void> {
    const command = { type: 'Settle', data: { entry } }
    const envelope = { aggregate: refusedKey(name), command, commandId: createId(), metadata: {} }
    await sendCommand(parts, envelope, options())
  }

  const reasonOf = ({ aggregate }: RefusedCommand, message: string): string =>
    init.isPersonal(aggregate.type) ? reasonNotKept : message

  /** Finds the step that an entry refers to, with the command that it sent or the event that it parked. */
  async function findStep(name: string, { entry, instance }: RefusedCommand, options: Deadline) {
    const [sequence = 0, ordinal = 0] = entry.split('/', 1).join().split('.').map(Number)
    const range = { fromSequence: sequence, limit: 1 }
    const [step] = await aggregates.loadEvents(instanceType(name), instance, {
      ...range,
      ...definedSignal(options()),
    })
    const { sends, waits } = (step?.data ?? {}) as Partial<Reacted>
    const one = sends?.[ordinal]
    if (step === undefined || (one === undefined && waits?.type !== 'event'))
      throw new GlynError('INTERNAL', `process ${name} has no step that decided ${entry}`)
    return { step, one, aside: waits?.type === 'event' ? waits : undefined }
  }

  /** Returns undefined if the command is accepted. */
  async function retry(
    name: string,
    refused: RefusedCommand,
    options: Deadline,
  ): Promise<RefusedCommand | undefined> {
    const { entry, instance, attempt } = refused
    const { step, one, aside: parked } = await findStep(name, refused, options)
    const commandId = outputAgainId(entry, name, attempt)
    const envelopes =
      one === undefined
        ? await redeliveryCommands({ process: name, instance, step: step.sequence }, parked, options)
        : [{ ...one, commandId, metadata: step.metadata, keepsOutcome: true }]
    const time = new Date(clock.wallTime()).toISOString()
    let outcome: Outcome | undefined
    try {
      for (const envelope of envelopes) outcome = await sendCommand(parts, envelope, options())
    } catch (error) {
      // The command has no outcome yet, so it keeps its id and its position in the list.
      if (!hasCode(error, ...targetFaults)) throw error
      return { ...refused, code: error.code, message: reasonOf(refused, error.message), time }
    }
    if (outcome === undefined || outcome.type === 'accepted') {
      await settle(name, refused, options)
      return undefined
    }
    const { code, message } = outcome
    const again = { ...refused, code, message: reasonOf(refused, message), time, attempt: attempt + 1 }
    const command = { type: 'Refuse', data: again }
    const listed = { aggregate: refusedKey(name), command, commandId: refusedId(entry, name, attempt + 1) }
    await sendCommand(parts, { ...listed, metadata: {} }, options())
    return again
  }

  /** Returns the commands that redeliver a parked event. A removed or forgotten event is skipped. */
  async function redeliveryCommands(
    waiting: ParkedInput,
    parked: EventLocator | undefined,
    options: Deadline,
  ): Promise<readonly CommandEnvelope[]> {
    if (parked === undefined) return [dropInputCommand(waiting)]
    const found = await readEvent(init.parts, parked, options())
    const { filter = {} } =
      reactions.reads().find(one => one.kind === 'process' && one.formerly === waiting.process) ?? {}
    const { renamed } = init.parts.upcaster
    const isWanted = (row: StoredEvent): boolean =>
      row.type !== forgottenEventType && passesSinceRenamed(filter, row, renamed)
    return tellAgain(waiting, found.filter(isWanted))
  }

  /** Dropping a parked event releases the events that wait behind it. */
  async function drop(name: string, refused: RefusedCommand, options: Deadline): Promise<undefined> {
    const { step, one } = await findStep(name, refused, options)
    const waiting = { process: name, instance: refused.instance, step: step.sequence }
    if (one === undefined) await sendCommand(parts, dropInputCommand(waiting), options())
    await settle(name, refused, options)
  }

  async function handle(
    name: string,
    selection: RefusedSelection,
    { timeoutMs = handleTimeoutMs, signal }: ParkedOptions,
    action: ParkedAction,
  ): Promise<Omit<RefusedOutcome, 'sent' | 'dropped'> & { readonly settled: number }> {
    const act = action === 'retry' ? retry : drop
    const untilMs = clock.now() + checkPositive('timeoutMs', timeoutMs)
    const options: Deadline = () => ({ timeoutMs: Math.max(1, Math.ceil(untilMs - clock.now())), signal })
    const listed = await load(name, definedSignal(options()))
    const chosen = choose(name, listed, selection)
    const refused: RefusedCommand[] = []
    const stored = storedName(name)
    for (const command of chosen) {
      const again =
        command.instance === ''
          ? await handleUncorrelated(stored, command, { action, options })
          : await act(stored, command, options)
      if (again !== undefined) refused.push(again)
    }
    const settled = chosen.length - refused.length
    return { refused, settled, left: listed.length - settled }
  }

  return {
    refused: (name, { timeoutMs = listTimeoutMs, ...options } = {}) => load(name, { ...options, timeoutMs }),
    async retryRefused(name, selection, options = {}) {
      const { settled, ...rest } = await handle(name, selection, options, 'retry')
      return { sent: settled, dropped: 0, ...rest }
    },
    async dropRefused(name, selection, options = {}) {
      const { settled, ...rest } = await handle(name, selection, options, 'drop')
      return { sent: 0, dropped: settled, ...rest }
    },
  }

  /**
   * An uncorrelated event is parked in its partition. That partition's leader removes it from the list once it is
   * processed.
   */
  async function handleUncorrelated(
    name: string,
    refused: RefusedCommand,
    { action, options }: { readonly action: ParkedAction; readonly options: Deadline },
  ): Promise<undefined> {
    const { retryParked, dropParked } = init.unclear
    const chosen = { of: refused.entry }
    try {
      await (action === 'retry' ? retryParked : dropParked)(name, chosen, definedSignal(options()))
    } catch (error) {
      if (!hasCode(error, 'ENTITY_NOT_FOUND')) throw error
      await settle(name, refused, options)
      return
    }
    if (action === 'drop') await settle(name, refused, options)
  }
}

/** Returns the remaining time of a call. */
type Deadline = () => { readonly timeoutMs: number; readonly signal: AbortSignal | undefined }

const definedSignal = ({ timeoutMs, signal }: ReturnType<Deadline>): ParkedOptions =>
  signal === undefined ? { timeoutMs } : { timeoutMs, signal }

function choose(
  name: string,
  listed: readonly RefusedCommand[],
  selection: RefusedSelection,
): readonly RefusedCommand[] {
  const chosenBy = checkSelection(selection, 'an entry or an instance')
  if ('all' in chosenBy) return listed
  const { of } = chosenBy
  const chosen = listed.filter(
    ({ entry, instance, aggregate }) => entry === of || (instance || aggregate.id) === of,
  )
  if (chosen.length > 0) return chosen
  throw new GlynError('ENTITY_NOT_FOUND', `process ${name} has no refused command ${JSON.stringify(of)}`)
}

/**
 * Counts the refused commands per process. A count is null if this node has no replica of the list and its leader does
 * not answer in time.
 */
export function createRefusedCounts(
  init: Omit<ProcessesInit, 'clock'> & { readonly isShared: boolean },
): () => Promise<ReadonlyMap<string, number | null>> {
  const { parts, store, partitions, aggregates } = init
  /** Caches the lists that were read from local replicas. */
  const read = new Map<string, { readonly sequence: number; readonly commands: RefusedCommands }>()

  function countLocal(name: string, partition: number): number {
    const key = refusedKey(name)
    const throughIndex = parts.engine.status(partition)?.commitIndex ?? 0
    let { sequence, commands } = read.get(name) ?? { sequence: 0, commands: {} }
    for (let isWhole = false; !isWhole; ) {
      const range = { partition, fromSequence: sequence + 1, throughIndex, limit: eventsPerRead }
      const rows = store.readAggregate(key, range)
      for (const { type, data } of rows)
        commands = applyRefused(commands, { type, data: JSON.parse(data) } as Parameters<
          typeof applyRefused
        >[1])
      sequence += rows.length
      isWhole = rows.length < eventsPerRead
    }
    read.set(name, { sequence, commands })
    return Object.keys(commands).length
  }

  async function countRemote(name: string): Promise<number | null> {
    try {
      const options = { timeoutMs: countTimeoutMs }
      const { state } = await aggregates.loadAggregate(refusedAggregate.type, name, options)
      return Object.keys(state as RefusedCommands).length
    } catch {
      // `status` reports the cause separately, for the partition or its leader.
      return null
    }
  }

  return async () => {
    const counts = parts.reactions.processNames().map(async ({ name, formerly }) => {
      const partition = partitionOf(refusedKey(formerly), partitions)
      const isHere = !init.isShared && parts.isLocal(partition)
      return [name, isHere ? countLocal(formerly, partition) : await countRemote(formerly)] as const
    })
    return new Map(await Promise.all(counts))
  }
}
