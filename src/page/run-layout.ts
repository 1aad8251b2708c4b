// Lays out the calls of a run: which ran in parallel, and where each lies on the time axis. Pure.
import type { RunCall } from '../api/status/run-timeline.ts'

export type TimedCall = Pick<RunCall, 'turn' | 'startedAt' | 'endedAt'>

/** Calls that overlap, directly or through others. The calls of one lane follow each other. */
export type Stage<Call> = readonly (readonly Call[])[]

const endOf = ({ endedAt }: TimedCall): number =>
  endedAt === null ? Number.POSITIVE_INFINITY : Date.parse(endedAt)

/** Calls of one turn were begun together, even if one of them took less than a millisecond. */
const follows = (call: TimedCall, before: TimedCall): boolean =>
  before.turn < call.turn && endOf(before) <= Date.parse(call.startedAt)

/** `calls` are in the order of their start. */
export function stagesOf<Call extends TimedCall>(calls: readonly Call[]): readonly Stage<Call>[] {
  const stages: Call[][][] = []
  for (const call of calls) {
    const lanes = stages.at(-1) ?? []
    const free = lanes.flatMap(lane => {
      const last = lane.at(-1)
      return last !== undefined && follows(call, last) ? { lane, endMs: endOf(last) } : []
    })
    // The call that has ended last is the one that the function was waiting for.
    const [latest] = free.toSorted((a, b) => b.endMs - a.endMs)
    if (free.length === lanes.length) stages.push([[call]])
    else if (latest === undefined) lanes.push([call])
    else latest.lane.push(call)
  }
  return stages
}

/** Intervals that are much shorter than this all look alike. */
const unitMs = 25

/** Both are shares of the whole axis. */
export interface Span {
  readonly left: number
  readonly width: number
}

/**
 * Returns a function that places each of the calls. The scale between two neighbouring moments is logarithmic, so that a
 * step of 20 ms is visible beside a wait of three days. Order and overlap are exact.
 */
export function axisOf(calls: readonly TimedCall[], nowMs: number): (call: TimedCall) => Span {
  const startOf = ({ startedAt }: TimedCall): number => Date.parse(startedAt)
  // The clock of the browser may be behind those of the nodes.
  const lastMs = Math.max(nowMs, ...calls.map(call => Date.parse(call.endedAt ?? call.startedAt) + 1))
  const shownEndOf = (call: TimedCall): number =>
    call.endedAt === null ? lastMs : Math.max(startOf(call), endOf(call))
  const moments = [...new Set(calls.flatMap(call => [startOf(call), shownEndOf(call)]))].sort((a, b) => a - b)
  const positions = new Map<number, number>()
  let length = 0
  for (const [index, moment] of moments.entries()) {
    if (index > 0) length += Math.log2(2 + (moment - (moments[index - 1] ?? 0)) / unitMs)
    positions.set(moment, length)
  }
  const shareAt = (moment: number): number => (positions.get(moment) ?? 0) / (length || 1)
  return call => ({ left: shareAt(startOf(call)), width: shareAt(shownEndOf(call)) - shareAt(startOf(call)) })
}
