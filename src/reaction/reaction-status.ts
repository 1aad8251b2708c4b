// How the handlers and processes of a node are, over all partitions that it leads.
import type { Clock } from '../core/clock.ts'
import { type LastError, newestError } from '../plugin/error-text.ts'
import type { HeadHistory } from '../time/head-history.ts'
import type { CursorStatus } from './cursor.ts'
import type { PartitionReactions } from './partition-reactions.ts'

/** How a handler or a process is, on the node that was asked. */
export interface ReactionStatus {
  readonly name: string
  /** Its first name, where it has another one now: ids and all that is stored go on under it. */
  readonly formerly?: string
  /** It is new, and these of its kind have a place and no file any more: one of them may be its first name. */
  readonly leftBehind?: readonly string[]
  readonly kind: 'handler' | 'process'
  readonly file: string | null
  /**
   * `loading`: its file, or how far it was on some partition. `retrying`: something failed and is tried again, see `lastError`.
   * `stopped`: on some partition, as its `onError` says, or because of `lost`.
   */
  readonly state: 'loading' | 'running' | 'retrying' | 'stopped' | 'failed'
  /** Partitions that this node leads, and so runs it for. */
  readonly partitions: number
  /** Entries of these partitions that it has not seen or not finished yet. */
  readonly lag: number
  /** For how long the oldest of them has been waiting, as far as this node knows; 0 when there is none. */
  readonly lagSeconds: number
  /** Of these partitions: timers that are not due yet. */
  readonly timers: number
  /**
   * Commands of a process that were refused and wait for somebody, in the whole cluster: see `processes.refused`. Null when this
   * node cannot say.
   */
  readonly refused: number | null
  /** Of these partitions: events that a handler has parked. An earlier release does not say it. */
  readonly parked?: number
  /** Events that came for instances of a process that have ended, since this node runs. */
  readonly passedOver: number
  /**
   * Partitions of which the shared store has lost events that it may have acted on: it is stopped there until somebody calls
   * `resumeReactions`.
   */
  readonly lost: readonly number[]
  readonly lastError: LastError | null
}

/** What a node knows by itself. */
export type OwnReactionStatus = Omit<ReactionStatus, 'refused'>

export function createStatusOf({
  clock,
  led,
  heads,
  headHistory,
  misnamed,
  passedOver,
}: {
  readonly clock: Clock
  readonly led: ReadonlyMap<number, PartitionReactions>
  /** What is committed, by partition. */
  readonly heads: () => ReadonlyMap<number, number>
  readonly headHistory: HeadHistory
  /** By key: why it is not run. */
  readonly misnamed: ReadonlyMap<string, LastError>
  /** By process: events that came for instances that have ended. */
  readonly passedOver: ReadonlyMap<string, number>
}) {
  return statusOf

  function statusOf(
    { formerly, ...facts }: Pick<OwnReactionStatus, 'name' | 'kind' | 'file'> & { readonly formerly: string },
    keys: readonly string[],
    own: Pick<OwnReactionStatus, 'state' | 'lastError'>,
  ): OwnReactionStatus {
    const here = [...led.values()]
    const statuses = here.flatMap(partition =>
      keys.flatMap(key => {
        const status = partition.cursor(key)?.status()
        return status === undefined ? [] : [status]
      }),
    )
    // Until then nobody knows where it was, nor how far behind that is.
    const hasBegun = statuses.length === here.length * keys.length
    for (const partition of here)
      for (const key of keys) statuses.push(...partition.standIns(key).map(cursor => cursor.status()))
    const unnamed = keys.flatMap(key => misnamed.get(key) ?? [])
    const lost = here.flatMap(({ partition, loss }) => (loss() === undefined ? [] : [partition]))
    const worst = lost.length + unnamed.length > 0 ? 'stopped' : worstOf(statuses)
    const lagOf = (partition: PartitionReactions): number =>
      Math.max(0, ...keys.map(key => partition.lag(key)))
    const timersOf = (partition: PartitionReactions): number =>
      facts.kind === 'process' ? partition.timers(formerly) : 0
    return {
      ...facts,
      ...(formerly === facts.name ? {} : { formerly }),
      state: own.state !== 'running' ? own.state : worst === 'running' && !hasBegun ? 'loading' : worst,
      partitions: here.length,
      lag: here.reduce((sum, partition) => sum + lagOf(partition), 0),
      lagSeconds: Math.max(0, ...here.map(partition => lagSecondsOf(partition, keys))),
      timers: here.reduce((sum, partition) => sum + timersOf(partition), 0),
      parked: facts.kind === 'handler' ? statuses.reduce((sum, { parked }) => sum + parked, 0) : 0,
      passedOver: facts.kind === 'process' ? (passedOver.get(facts.name) ?? 0) : 0,
      lost,
      lastError: newestError([own.lastError, ...unnamed, ...statuses.map(({ lastError }) => lastError)]),
    }
  }

  /** Who leads since a moment ago knows by the event itself how long it has been waiting. */
  function lagSecondsOf(led: PartitionReactions, keys: readonly string[]): number {
    const { partition } = led
    const commitIndex = heads().get(partition) ?? 0
    const ages = keys.map(key => {
      const lag = led.lag(key)
      if (lag === 0) return 0
      const waitingSinceMs = led.cursor(key)?.status().waitingSinceMs ?? null
      if (waitingSinceMs !== null) return clock.wallTime() - waitingSinceMs
      return clock.now() - (headHistory.heardSince(partition, commitIndex - lag) ?? headHistory.since)
    })
    return Math.max(0, Math.round(Math.max(...ages) / 100) / 10)
  }
}

export const byName = (a: { readonly name: string }, b: { readonly name: string }): number =>
  a.name < b.name ? -1 : 1

function worstOf(statuses: readonly CursorStatus[]): ReactionStatus['state'] {
  for (const state of ['stopped', 'retrying'] as const)
    if (statuses.some(status => status.state === state)) return state
  return 'running'
}
