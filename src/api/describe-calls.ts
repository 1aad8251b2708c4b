// Describes the calls, the pause and the fan-outs of a handler or an activity, for the CLI and the dashboard.
import { formatDuration } from '../core/format.ts'
import type { NodeStatus } from './node-api.ts'

type Reaction = NodeStatus['reactions'][number]

const formatNumber = (count: number): string => count.toLocaleString('en')
const formatCount = (count: number, noun: string): string =>
  `${formatNumber(count)} ${noun}${count === 1 ? '' : 's'}`

export const describeKind = ({ kind, isActivity }: Reaction): string =>
  isActivity === true ? 'activity' : kind

const waits = {
  level: 'waiting for the upgrade',
  'retry-list': 'retry list is full',
  'refused-list': 'refused list is full',
} as const

/** A pause and a wait are not values of `state`, whose released values cannot grow. */
export function describeState({ state, pausedBy, waitsFor }: Reaction): string {
  if (state === 'failed' || state === 'stopped') return state
  if (pausedBy !== undefined) return pausedBy === 'restore' ? 'paused since the restore' : 'paused'
  return waitsFor === undefined ? state : waits[waitsFor]
}

/** Returns one line for the calls in progress, if there are any, and one for each fan-out. */
export function describeWork({ calls, fanOuts = [] }: Reaction, nowMs: number): readonly string[] {
  const { running = 0, waiting = 0, deferred = 0 } = calls ?? {}
  const counts = [
    `${formatCount(running, 'call')} in progress`,
    ...(waiting > 0 ? [`${formatNumber(waiting)} waiting for a slot or the rate limit`] : []),
    ...(deferred > 0 ? [`${formatCount(deferred, 'event')} slow or retrying`] : []),
  ]
  return [
    ...(running + waiting + deferred > 0 ? [counts.join(', ')] : []),
    ...fanOuts.map(({ event, pages, commands, startedAt }) => {
      const elapsed = formatDuration(Math.max(0, nowMs - Date.parse(startedAt)))
      return `fan-out of ${event}: ${formatCount(commands, 'command')} in ${formatCount(pages, 'page')} done, running for ${elapsed}`
    }),
  ]
}
