// Manages what a removed handler or process manager left in one partition: checkpoints, parked events and timers. That
// state is orphaned until an operator drops it or hands it over. A handler takes over another's unfinished events under
// the other's keys. Process instances move to another process with their state and timers, unless it already has that
// instance, which may have received an event that cancels such a timer.

import type { AggregateKey } from '../../core/aggregate/command.ts'
import { removedEventType } from '../../core/aggregate/system-types.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { createParkedEvents, type ParkedEvent, type ParkedEvents } from '../dead-letters/parked-events.ts'
import { versionOf } from '../process/define-migrations.ts'
import { takenOverId } from '../process/derived-id.ts'
import { asMigrated } from '../process/instance-timers.ts'
import {
  applyStep,
  type InstanceState,
  instanceType,
  type Reacted,
  type TakenOver,
  unlistedType,
} from '../process/process-aggregate.ts'
import { stepsIn } from '../process/process-sends.ts'
import type { Timers } from '../process/timers.ts'
import { type PendingTimer, timerKey } from '../reactions/checkpoint/checkpoint-aggregate.ts'
import {
  entriesOfType,
  formatCheckpointKey,
  type HandlerKey,
  type ProcessKey,
  parseCheckpointKey,
  readerOfKey,
  standInsOf,
} from '../reactions/checkpoint/checkpoint-keys.ts'
import type { Checkpointer } from '../reactions/checkpoint/checkpointer.ts'
import { beganAt } from '../reactions/missed-events.ts'
import { ownersOf, processKeys } from '../reactions/names.ts'
import type { ReactionEnvironment } from '../reactions/reaction.ts'

export interface ReactionOwner {
  readonly kind: 'handler' | 'process'
  /** The original name, under which all data is stored. */
  readonly name: string
}

/** The orphaned state of one owner. */
export interface OrphanedState extends ReactionOwner {
  readonly timers: number
  /** The number of parked events. */
  readonly parked: number
}

export interface LeftBehindInit {
  readonly environment: ReactionEnvironment
  readonly partition: number
  readonly term: number
  readonly timers: Timers
  readonly checkpointer: Checkpointer
  readonly commitIndex: () => number
  readonly signal: AbortSignal
}

const stepsPerRead = 100
const sendTimeoutMs = 10_000

/** Returns the key that names the owner's list of parked events, which all versions of a handler share. */
const baseKeyOf = ({ kind, name }: ReactionOwner): string =>
  formatCheckpointKey(
    kind === 'process' ? { type: kind, name, part: 'in' } : { type: kind, name, version: 1 },
  )

/** Returns the keys of the owner's positions in the events that it receives, newest version first. */
function ownKeysOf(
  checkpointer: Checkpointer,
  { kind, name }: ReactionOwner,
): readonly (HandlerKey | ProcessKey)[] {
  const versionOf = (key: HandlerKey | ProcessKey): number => (key.type === 'handler' ? key.version : 1)
  return entriesOfType(checkpointer.positions(), kind)
    .map(([key]) => key)
    .filter(key => key.name === name && (key.type === 'handler' || key.part === 'in'))
    .sort((a, b) => versionOf(b) - versionOf(a))
}

/** Returns the owner's checkpoint keys, newest version first. Older versions stopped where a newer one took over. */
export const leftCheckpointKeys = (checkpointer: Checkpointer, owner: ReactionOwner): readonly string[] =>
  ownKeysOf(checkpointer, owner).map(formatCheckpointKey)

/** Returns the owner and the handlers whose work it had taken over. */
const withTakenOver = (checkpointer: Checkpointer, owner: ReactionOwner): readonly ReactionOwner[] => [
  owner,
  ...standInsOf(checkpointer.positions(), baseKeyOf(owner)).map(({ of }) => ({ ...owner, name: of.name })),
]

const parkedOf = ({ environment, partition, term }: LeftBehindInit, owner: ReactionOwner): ParkedEvents =>
  createParkedEvents({ environment, term, listId: { partition, owner: baseKeyOf(owner) } })

/** Returns the owner's parked events, including those it parked as a stand-in. */
export async function parkedOfLeft(
  init: LeftBehindInit,
  owner: ReactionOwner,
): Promise<readonly ParkedEvent[]> {
  const lists = withTakenOver(init.checkpointer, owner).map(one => parkedOf(init, one))
  for (const parked of lists) await parked.open()
  return lists.flatMap(parked => parked.list())
}

export async function countLeft(init: LeftBehindInit, owner: ReactionOwner): Promise<OrphanedState> {
  let parked = 0
  for (const one of withTakenOver(init.checkpointer, owner)) {
    const events = parkedOf(init, one)
    await events.open()
    parked += events.count
  }
  return { ...owner, timers: owner.kind === 'process' ? init.timers.count(owner.name) : 0, parked }
}

/** Permanently drops the owner's state, and returns what was dropped. */
export async function dropLeft(init: LeftBehindInit, owner: ReactionOwner): Promise<OrphanedState> {
  const { timers, checkpointer, commitIndex } = init
  const left = await countLeft(init, owner)
  const owners = withTakenOver(checkpointer, owner)
  for (const one of owners) {
    const parked = parkedOf(init, one)
    await parked.open()
    await parked.clear()
  }
  const all = owner.kind === 'process' ? timers.of(owner.name) : []
  for (const timer of all) await forgetTimer(init, timer)
  if (owner.kind === 'process') {
    // If the file comes back, old steps must not set their timers again.
    const { in: _, ...others } = processKeys(owner.name)
    for (const key of Object.values(others)) checkpointer.note(key, commitIndex(), { passed: 0 })
  }
  await dropCheckpoints(checkpointer, owners)
  return left
}

async function forgetTimer({ timers, checkpointer }: LeftBehindInit, timer: PendingTimer): Promise<void> {
  timers.gone(timerKey(timer))
  checkpointer.gone(timerKey(timer))
  const backpressure = checkpointer.backpressure()
  if (backpressure !== undefined) await backpressure
}

async function dropCheckpoints(checkpointer: Checkpointer, owners: readonly ReactionOwner[]): Promise<void> {
  const keys = new Set(owners.flatMap(owner => leftCheckpointKeys(checkpointer, owner)))
  const isOwner = (kind: string, name: string): boolean =>
    owners.some(owner => owner.kind === kind && owner.name === name)
  await checkpointer.drop(text => {
    const key = parseCheckpointKey(text)
    if (key.type === 'reading' || key.type === 'backfill') return keys.has(key.reaction)
    if (key.type === 'marks') return isOwner(readerOfKey(key.reaction).kind, readerOfKey(key.reaction).name)
    if (key.type === 'pause') return isOwner(key.part === 'process' ? 'process' : 'handler', key.name)
    if (key.type === 'rename') return isOwner(key.kind, key.formerly)
    if (key.type !== 'stand-in') return keys.has(text)
    const { by } = key
    return isOwner('handler', by) && [...keys].some(own => readerOfKey(own).name === by)
  })
}

/**
 * Hands the owner's unfinished events to the handler `to`, up to where `to` itself began. Parked events are retried.
 * Returns undefined if `to` is not running yet.
 */
export async function handOverHandler(
  init: LeftBehindInit,
  owner: ReactionOwner,
  to: { readonly key: string; readonly formerly: string },
): Promise<OrphanedState | undefined> {
  const { checkpointer } = init
  if (beganAt(checkpointer.positions(), to.key) === undefined) return undefined
  // The earliest start of any of its versions counts.
  const versions = leftCheckpointKeys(checkpointer, { kind: 'handler', name: to.formerly })
  const through = Math.min(...versions.flatMap(key => beganAt(checkpointer.positions(), key) ?? []))
  const left = await countLeft(init, owner)
  const outdated = new Set<string>()
  for (const one of withTakenOver(checkpointer, owner)) {
    const parked = parkedOf(init, one)
    await parked.open()
    await parked.handle('retry', () => true)
    const [newest, ...superseded] = ownKeysOf(checkpointer, one)
    for (const key of superseded) outdated.add(formatCheckpointKey(key))
    if (newest?.type !== 'handler') continue
    const before = entriesOfType(checkpointer.positions(), 'stand-in').find(
      ([{ of }]) => of.name === newest.name && of.version === newest.version,
    )
    // A range that is handed over again keeps its end.
    const end = before?.[1] ?? through
    checkpointer.note(formatCheckpointKey({ type: 'stand-in', by: to.formerly, of: newest }), end, {
      passed: 0,
    })
  }
  await checkpointer.drop(text => {
    const key = parseCheckpointKey(text)
    if (key.type === 'marks') return outdated.has(key.reaction)
    return outdated.has(text) || (key.type === 'stand-in' && key.by === owner.name)
  })
  return left
}

/** Returns what was handed over. The rest stays with the owner. */
export async function handOverProcess(
  init: LeftBehindInit,
  owner: ReactionOwner,
  to: string,
): Promise<OrphanedState> {
  const { environment, timers, signal } = init
  let count = 0
  for (const [instance, all] of Map.groupBy(timers.of(owner.name), timer => timer.instance)) {
    signal.throwIfAborted()
    const read = await readInstance(init, { type: instanceType(owner.name), id: instance })
    if (read.state.waiting !== undefined) continue
    const taken = all.flatMap((timer, ordinal) => {
      const set = read.setBy(timer)
      if (set === undefined) return []
      const delayMs = Math.max(0, timer.dueMs - environment.clock.wallTime())
      // Unnamed timers are named after the step that set them. No real step has the number 0.
      const name = timer.name.startsWith('#') ? `#0.${ordinal}` : timer.name
      return { ...(delayMs === 0 ? { pastMs: timer.dueMs } : {}), ...set, name, delayMs, moved: undefined }
    })
    const data: TakenOver = {
      timers: taken,
      ...(read.state.state === undefined ? {} : { state: read.state.state }),
      version: versionOf(read.state),
    }
    const outcome = await environment.send(
      {
        aggregate: { type: instanceType(to), id: instance },
        command: { type: 'TakeOver', data },
        commandId: takenOverId(to, owner.name, instance),
        metadata: read.metadata,
      },
      { timeoutMs: sendTimeoutMs, signal },
    )
    if (stepsIn(outcome).length === 0) continue
    for (const timer of all) await forgetTimer(init, timer)
    count += all.length
  }
  if (timers.count(owner.name) === 0) await dropCheckpoints(init.checkpointer, [owner])
  else await init.checkpointer.flush()
  return { ...owner, timers: count, parked: 0 }
}

/** Rebuilds an instance without its process's code, since its steps record every decision. */
async function readInstance(
  { environment, partition, commitIndex }: LeftBehindInit,
  aggregate: AggregateKey,
) {
  let state: InstanceState = { state: undefined, sequence: 0, timers: {}, ended: false }
  const steps = new Map<number, Reacted>()
  let last: StoredEvent | undefined
  for (;;) {
    const range = { partition, fromSequence: state.sequence + 1, throughIndex: commitIndex() }
    const rows = await environment.store.readAggregate(aggregate, { ...range, limit: stepsPerRead })
    for (const row of rows) {
      const data = JSON.parse(row.data) as Reacted
      state =
        row.type === removedEventType
          ? { state: undefined, sequence: row.sequence, timers: {}, ended: true }
          : applyStep(state, { type: row.type, data })
      if (row.type !== unlistedType && data.timers !== undefined) steps.set(row.sequence, data)
    }
    last = rows.at(-1) ?? last
    if (rows.length < stepsPerRead) break
  }
  return {
    state,
    metadata: JSON.parse(last?.metadata ?? '{}') as Record<string, string>,
    setBy({ setBy, name, setAs = name }: PendingTimer) {
      const set = steps.get(setBy)?.timers?.find(timer => timer.name === setAs)
      return set && asMigrated(set, state.timers, setBy)
    },
  }
}

export interface LeftBehindAnswer {
  readonly partitions: readonly number[]
  readonly left: readonly OrphanedState[]
  /**
   * What this node's files define, such as `process payment`. During a deployment, they may own state that is orphaned
   * on other nodes.
   */
  readonly owned: readonly string[]
}

export type LeftBehindRequest =
  | { readonly action: 'list' }
  | ({ readonly action: 'drop' } & ReactionOwner)
  | ({ readonly action: 'hand-over'; readonly to: string } & ReactionOwner)

/** Executes the request on this node's partitions whose checkpoints are loaded. */
export async function handleLeft(
  order: LeftBehindRequest,
  {
    led,
    owned,
    find,
  }: {
    readonly led: readonly {
      readonly partition: number
      /** Returns undefined until the checkpoint is loaded. */
      left(): LeftBehindInit | undefined
      readonly timers: Pick<Timers, 'stuck'>
      refresh(): void
    }[]
    /** What this node's files define, such as `process payment`. */
    readonly owned: readonly string[]
    /** Throws ENTITY_NOT_FOUND. */
    readonly find: (owner: ReactionOwner) => { readonly key: string; readonly formerly: string }
  },
): Promise<LeftBehindAnswer> {
  const isOwned = ({ kind, name }: ReactionOwner): boolean => owned.includes(`${kind} ${name}`)
  const partitions: number[] = []
  const left: OrphanedState[] = []
  for (const one of led) {
    const init = one.left()
    if (init === undefined) continue
    if (order.action === 'list') {
      const timers = one.timers.stuck().flatMap(({ process, error }) => (error === null ? [process] : []))
      const owners = new Set([
        ...ownersOf(init.checkpointer.positions()),
        ...timers.map(name => `process ${name}`),
      ])
      for (const text of owners) {
        const [kind, name = ''] = text.split(' ')
        const owner = { kind: kind === 'handler' ? kind : 'process', name } as const
        if (!isOwned(owner)) left.push(await countLeft(init, owner))
      }
    } else if (!isOwned(order)) {
      const owner = { kind: order.kind, name: order.name }
      if (order.action === 'drop') left.push(await dropLeft(init, owner))
      else {
        const to = find({ kind: order.kind, name: order.to })
        const handedOver =
          order.kind === 'process'
            ? await handOverProcess(init, owner, to.formerly)
            : await handOverHandler(init, owner, to)
        // The receiving handler has not started on this partition yet.
        if (handedOver === undefined) continue
        left.push(handedOver)
        one.refresh()
      }
    }
    partitions.push(one.partition)
  }
  return { partitions, left, owned }
}
