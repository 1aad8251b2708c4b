// What the host asks of the code of an aggregate: to be there, to decide, and to apply events, its own and those that others
// wrote. An event that the code cannot read is named by the error, from where it is met to where it counts.
import type { AnyAggregate } from '../core/aggregate.ts'
import type { AggregateGroup, AggregateKey, CommandContext, CommandEnvelope } from '../core/command.ts'
import { applyEvent, applyNew, decide } from '../core/decide.ts'
import { type DecidedInGroup, decideInGroup, type Member, noGroup } from '../core/decide-in-group.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { copyState } from '../core/own-state.ts'
import type { RecordedEvent, StoredEvent } from '../core/record.ts'
import { onLoan } from '../core/state-access.ts'
import { isSystemType } from '../core/system-types.ts'
import type { Misfit } from '../core/upcast.ts'
import { toIsoTime } from '../store/event-envelope.ts'
import { refusalOf } from './outcomes.ts'

/** An aggregate's code and the name of that code: snapshots of other code are ignored. */
export interface AggregateBinding {
  readonly definition: AnyAggregate
  readonly definitionId: string
  /** The work does not decide on the state, so it may use an aggregate that is quarantined because of lost events. */
  readonly allowsLoss?: true
}

export const allowingLoss = (binding: AggregateBinding): AggregateBinding => ({
  ...binding,
  allowsLoss: true,
})

/** The code of this node by aggregate type. With `glyn-node dev` it changes while the node runs. */
export interface AggregateBindings {
  get(type: string): AggregateBinding | undefined
  has(type: string): boolean
  keys(): Iterable<string>
  /** Files that could not be loaded, a line each. */
  problems?(): readonly string[]
}

/** Throws UNKNOWN_AGGREGATE_TYPE that names those of users, and the files that could not be loaded. */
export function findBinding(aggregates: AggregateBindings, type: string): AggregateBinding {
  const binding = aggregates.get(type)
  if (binding !== undefined) return binding
  const allowed = [...aggregates.keys()].filter(known => !isSystemType(known)).sort()
  const list = allowed.length === 0 ? 'none is loaded' : allowed.join(', ')
  const problems = (aggregates.problems?.() ?? []).map(problem => `; not loaded: ${problem}`).join('')
  throw new GlynError(
    'UNKNOWN_AGGREGATE_TYPE',
    `no aggregate type ${JSON.stringify(type)}; allowed: ${list}${problems}`,
    {
      details: { allowed },
    },
  )
}

/** Stands for a type whose code is not loaded: its events have an order, and no state. */
const opaqueAggregate: AnyAggregate = {
  type: 'opaque',
  emptyState: null,
  handle: () => [],
  apply: () => null,
}

/** For what asks nothing of the code of an aggregate: it need not be loaded. */
export const findBindingOrOpaque = (aggregates: AggregateBindings, type: string): AggregateBinding =>
  allowingLoss(aggregates.get(type) ?? { definition: opaqueAggregate, definitionId: '' })

type Failed = { readonly type: 'failed'; readonly error: GlynError }

/**
 * What the aggregate's own code throws depends on the state it saw, and waits for it like a rejection. `find`: another aggregate of the
 * group, as in {@link decideInGroup}; for types that are grouped.
 */
export function decideOrFail(
  definition: AnyAggregate,
  state: unknown,
  envelope: CommandEnvelope,
  decidedAt: {
    readonly sequence: number
    readonly timeMs: number
    readonly find: ((aggregate: AggregateKey) => Member | undefined) | undefined
  },
): DecidedInGroup | Failed {
  const { aggregate, command } = envelope
  const { id } = aggregate
  const { sequence, timeMs, find } = decidedAt
  try {
    if (find === undefined)
      return decide(definition, state, command, contextOf(envelope, { id, sequence, timeMs }, noGroup))
    return decideInGroup({ definition, state, sequence, id }, command, {
      find,
      contextOf: (place, group) => contextOf(envelope, { ...place, timeMs }, group),
    })
  } catch (error) {
    if (hasCode(error, 'AGGREGATE_FAILED')) return { type: 'failed', error }
    const rejection = envelope.keepsOutcome === true ? refusalOf(error) : undefined
    if (rejection !== undefined) return { type: 'rejected', rejection }
    throw error
  }
}

/** With all of its group in memory. */
export type DecidedOrFailed = Exclude<ReturnType<typeof decideOrFail>, { readonly type: 'missing' }>

const contextOf = (
  { commandId, metadata }: CommandEnvelope,
  { id, sequence, timeMs }: { readonly id: string; readonly sequence: number; readonly timeMs: number },
  group: AggregateGroup,
): CommandContext => ({
  id,
  sequence,
  commandId,
  group,
  metadata: { ...metadata },
  time: toIsoTime(timeMs),
})

/** The state after events that were decided elsewhere. Throws AGGREGATE_FAILED: what the code cannot read back is not written. */
export function stateAfter(
  definition: AnyAggregate,
  state: unknown,
  events: readonly RecordedEvent[],
): unknown {
  if (definition === opaqueAggregate) return null
  const access = onLoan(definition)
  let next = state
  for (const { type, version, data } of events) {
    const event = { type, version, data: JSON.parse(data) as unknown }
    next = access.change(next, type, own => applyNew(definition, own, event))
  }
  return next
}

export interface MisfitPlace {
  readonly misfit: Misfit
  /** Of the event. */
  readonly sequence: number
  readonly eventType: string
  readonly version: number
}

/** For a replay: nobody else has the state. Returns the one after the event. Throws AGGREGATE_FAILED with a {@link MisfitPlace} as details. */
export function applyStored(definition: AnyAggregate, state: unknown, event: StoredEvent): unknown {
  if (definition === opaqueAggregate) return null
  const { type, version } = event
  const data = JSON.parse(event.data) as unknown
  try {
    return applyEvent(definition, copyState(state, false), { type, version, data })
  } catch (error) {
    throw misfitAt(error, event)
  }
}

/** The failure of `applyEvent`, with the event that it failed at. Other errors stay as they are. */
function misfitAt(error: unknown, event: StoredEvent): unknown {
  if (!hasCode(error, 'AGGREGATE_FAILED')) return error
  const { misfit } = error.details as { readonly misfit: Misfit }
  const { sequence, type: eventType, version } = event
  const details = { misfit, sequence, eventType, version } satisfies MisfitPlace
  return new GlynError('AGGREGATE_FAILED', error.message, { cause: error.cause, details })
}

/** Undefined for a failure of anything else. */
export function placeOfMisfit(error: unknown): MisfitPlace | undefined {
  if (!hasCode(error, 'AGGREGATE_FAILED')) return undefined
  const details = error.details as Partial<MisfitPlace> | undefined
  return details?.misfit === undefined || details.sequence === undefined
    ? undefined
    : (details as MisfitPlace)
}
