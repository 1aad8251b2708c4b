// The wait of the closing rounds, as pure transitions: how long a round waits, which partitions it leaves out, and when they
// get another wait. `closing-rounds.ts` supplies the time, the stamps and the answers.
import { unavailableWaitMs } from '../../core/history/causal-order.ts'
import { retryMs } from './member-reports.ts'

/** A longer gap between two retries means that this node was paused, which does not count against the partitions. */
const gapMsMax = 5 * retryMs
/** After a silence of all partitions, the others get at least `returnMs` from the answer of the first. */
const silenceMs = 250
const returnMs = 1000

type Heads = ReadonlyMap<number, number>

/** The part of a round that concerns one stamp. */
export interface Attempt {
  readonly stamp: number
  /** The heads of the feed when the stamp was taken. */
  readonly known: Heads
}

interface Common {
  /** Each partition that is left out, and the stamp from which an answer shows that it has returned. */
  readonly leftOut: ReadonlyMap<number, number>
  /** The partitions that the last round left out. One that returns stays here until a round has included it. */
  readonly omitted: readonly number[]
  /** What the last round knew. Its answers have raised the clock above those entries, so the next round must reach them. */
  readonly overdue: Heads
  /**
   * `cut-off` means that every partition is left out. The first sign of a return starts one more wait for all of them,
   * because readers would otherwise receive the backlog partition by partition. It stays `awaited` if that wait fails.
   */
  readonly contact: 'present' | 'cut-off' | 'awaited'
  /** The current attempt, or the last one. */
  readonly attempt: Attempt
}

export interface Asking extends Common {
  readonly type: 'asking'
  /** The partitions that the attempt has closed. */
  readonly ends: Heads
  /** True if a leader has named an end below `overdue`, so that this node's clock must be behind. */
  readonly isShort: boolean
  /** The partitions that an earlier attempt has closed. */
  readonly responsive: readonly number[]
  /** False until the first partition has answered. */
  readonly hasAnswer: boolean
  /** Whether partitions have had a second wait since the last heads were published. */
  readonly hasRenewed: boolean
  readonly waitedMs: number
  readonly retriedAtMs: number
}

export type RoundState = Asking | (Common & { readonly type: 'idle' | 'stopped' })

export const initialState: RoundState = {
  type: 'idle',
  leftOut: new Map(),
  omitted: [],
  overdue: new Map(),
  contact: 'present',
  attempt: { stamp: 0, known: new Map() },
}

const without = (map: Heads, partitions: readonly number[]): Heads =>
  partitions.length === 0 ? map : new Map([...map].filter(([partition]) => !partitions.includes(partition)))

/** The partitions for which the round still waits. */
export const openIn = ({ attempt, ends, leftOut }: Asking): readonly number[] =>
  [...attempt.known.keys()].filter(partition => !ends.has(partition) && !leftOut.has(partition))

/** The last interval is left for the round without the unavailable partitions. */
export const isExpired = ({ waitedMs }: Asking): boolean => waitedMs >= unavailableWaitMs - retryMs

export const begun = (state: RoundState, attempt: Attempt, nowMs: number): Asking => ({
  ...state,
  type: 'asking',
  attempt,
  ends: new Map(),
  isShort: false,
  responsive: [],
  hasAnswer: false,
  hasRenewed: state.type === 'asking' && state.hasRenewed,
  waitedMs: 0,
  retriedAtMs: nowMs,
})

/** The round continues with a later stamp. */
export const restamped = (state: Asking, attempt: Attempt): Asking => ({
  ...state,
  attempt,
  ends: new Map(),
  isShort: false,
  responsive: [...new Set([...state.responsive, ...state.ends.keys()])],
})

export const waited = (state: Asking, nowMs: number): Asking => ({
  ...state,
  waitedMs: state.waitedMs + Math.min(gapMsMax, nowMs - state.retriedAtMs),
  retriedAtMs: nowMs,
})

/** Leaves out the open partitions that have never answered, or else all open ones. */
export function expired(state: Asking, stamp: number): Asking {
  const open = openIn(state)
  const silent = open.filter(partition => !state.responsive.includes(partition))
  const added = (silent.length > 0 ? silent : open).map(partition => [partition, stamp] as const)
  return { ...state, leftOut: new Map([...state.leftOut, ...added]) }
}

/** These left-out partitions are available again. New entries in the feed also show that a cut-off node has contact. */
export function returned(
  state: RoundState,
  partitions: readonly number[],
  hasNewEntries: boolean,
): RoundState {
  const leftOut = without(state.leftOut, partitions)
  return state.contact === 'cut-off' && (leftOut.size < state.omitted.length || hasNewEntries)
    ? { ...state, leftOut: new Map(), contact: 'awaited' }
    : { ...state, leftOut }
}

/** `reported` has the ends of open partitions, and `closed` the published heads. */
export function answered(state: Asking, reported: Heads, closed: Heads): Asking {
  if (reported.size === 0) return state
  const ends = new Map(state.ends)
  let { isShort } = state
  for (const [partition, end] of reported) {
    if (Math.max(end, closed.get(partition) ?? 0) < (state.overdue.get(partition) ?? 0)) isShort = true
    else ends.set(partition, end)
  }
  const next = { ...state, ends, isShort, hasAnswer: true }
  return state.hasAnswer || state.waitedMs < silenceMs ? next : afterSilence(next)
}

/** If no partition has answered for a while, this node may have been cut off, also from those that it has left out. */
function afterSilence(state: Asking): Asking {
  const untilEndMs = unavailableWaitMs - returnMs
  const recent = [...state.leftOut.keys()].filter(partition => !state.omitted.includes(partition))
  // Only once, because slow commits look the same, and the round must end.
  return state.hasRenewed || recent.length === 0
    ? { ...state, waitedMs: Math.min(state.waitedMs, untilEndMs) }
    : { ...state, waitedMs: untilEndMs, hasRenewed: true, leftOut: without(state.leftOut, recent) }
}

/** The heads of a round without open partitions. A left-out partition ends at what the node knew. */
export function closedBy({ attempt, ends, leftOut }: Asking): Heads {
  const heads = new Map(ends)
  for (const partition of leftOut.keys()) heads.set(partition, attempt.known.get(partition) ?? 0)
  return heads
}

export function finished({ attempt, leftOut, contact }: Asking): RoundState {
  const isCutOff = leftOut.size > 0 && leftOut.size >= attempt.known.size
  const whileCutOff = contact === 'present' ? 'cut-off' : contact
  const omitted = [...leftOut.keys()].sort((a, b) => a - b)
  return {
    type: 'idle',
    leftOut,
    omitted,
    overdue: attempt.known,
    contact: isCutOff ? whileCutOff : 'present',
    attempt,
  }
}
