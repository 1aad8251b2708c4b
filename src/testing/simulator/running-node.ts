// A node that serves, as its clients call it: the same way to the leader as `createNode` goes.

import { sendCommand } from '../../client/remote-aggregates.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import type { CommandEnvelope } from '../../core/command.ts'
import { silentLog } from '../../core/log.ts'
import type { Outcome } from '../../core/outcome.ts'
import type { Position } from '../../core/position.ts'
import { peerIdOf } from '../../core/replica-id.ts'
import { createCallCounts } from '../../diagnosis/call-counts.ts'
import { createProblemWatch, type LastingProblem } from '../../diagnosis/problem-watch.ts'
import { sourcesOfParts } from '../../diagnosis/sources-of-parts.ts'
import type { StatusSources } from '../../diagnosis/status-sources.ts'
import type { LoadedState } from '../../partition/aggregate-host.ts'
import type { QueryHost } from '../../query/query-host.ts'
import type { NodeParts } from '../../runtime/parts/node-parts.ts'
import type { Copies } from '../../runtime/removal/copies.ts'

export interface RunningNode {
  /** What it says of the promises, by itself: as `status` of a real node does. */
  problems(): readonly LastingProblem[]
  readonly parts: NodeParts
  readonly clock: Clock
  readonly settings: ClusterSettings
  readonly queries: QueryHost
  /** Backups that are being made through it. */
  readonly copies: Copies
  execute(envelope: CommandEnvelope, options: { readonly timeoutMs: number }): Promise<Outcome>
  load(
    aggregate: { readonly type: string; readonly id: string },
    options: { readonly timeoutMs: number },
  ): Promise<LoadedState & { readonly position: Position }>
}

/** The calls of a client, as `createNode` answers them. */
export function createRunningNode(
  init: Pick<RunningNode, 'parts' | 'clock' | 'settings' | 'queries' | 'copies'>,
): RunningNode {
  const { router, host, remote, partitionOf } = init.parts
  const { parts, clock, queries } = init
  const counts = createCallCounts()
  const sources = (): StatusSources => ({
    ...sourcesOfParts(parts, { self: peerIdOf(parts.engine.id), clock }),
    ...{
      consumers: [],
      silent: [],
      running: [],
      hasKeys: false,
      disk: null,
      diskProblems: [],
      historyProblems: [],
      pluginProblems: [],
    },
    certificateEndsMs: null,
    oddNames: [],
    store: { type: 'local', location: 'simulated', bytes: 0, problem: null },
    queries: queries.status(),
    commands: { ...counts.commands(), pending: 0 },
  })
  const watch = createProblemWatch({ clock, log: silentLog, sources })
  const ways = { router, host: () => host, remote, partitionOf }
  return {
    ...init,
    problems: () => watch.look(sources()),
    execute: (envelope, { timeoutMs }) => sendCommand(ways, envelope, { timeoutMs, signal: undefined }),
    async load(aggregate, { timeoutMs }) {
      const partition = partitionOf(aggregate)
      const loaded = await router.route({
        partition,
        timeoutMs,
        here: () => host.load(partition, aggregate),
        there: (peer, attempt) => remote.load(peer, partition, aggregate, attempt.timeoutMs),
      })
      return { ...loaded, position: { partition, index: loaded.index } }
    },
  }
}
