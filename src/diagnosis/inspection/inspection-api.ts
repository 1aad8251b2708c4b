// The API for snapshots and aggregate statistics. Requests are routed to the aggregate's leader, as commands are.

import { checkPositive } from '../../api/check-arguments.ts'
import type {
  InspectionApi,
  InspectOptions,
  RebuiltSnapshot,
  SnapshotDifference,
} from '../../api/inspection.ts'
import { type ClusterState, checkMember } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import type { AggregateKey } from '../../core/command.ts'
import { GlynError, isGlynError, messageOf } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import { checkAggregateKey } from '../../core/names.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { LeaderWait } from '../../registry/leader-wait.ts'
import type { Router } from '../../registry/router.ts'
import { nextTurn, pause } from '../../time/waiting.ts'
import type { AggregateInspector } from './aggregate-inspector.ts'
import type { RebuildStep, SnapshotRebuilder } from './snapshot-rebuilder.ts'

const snapshotMethod = 'aggregate.snapshot'
const statsMethod = 'aggregate.stats'
const rebuildMethod = 'aggregate.rebuild-snapshot'
const listMethod = 'aggregate.list-led'

const timeoutMsDefault = 10_000
const listTimeoutMs = 5000
const overloadedPauseMs = 500
/** The maximum number of failures, and of differences, that a summary lists. */
const listedMax = 100

export interface InspectionInit {
  readonly self: string
  readonly rpc: Rpc
  readonly clock: Clock
  readonly router: Router
  readonly leaderWait: LeaderWait
  readonly inspector: AggregateInspector
  readonly rebuilder: SnapshotRebuilder
  readonly state: () => ClusterState
  readonly isConnected: (peerId: string) => boolean
  readonly partitionOf: (aggregate: AggregateKey) => number
}

export function createInspectionApi(init: InspectionInit): InspectionApi {
  const { self, rpc, clock, router, leaderWait, inspector, rebuilder, partitionOf } = init

  const onLeader =
    <T>(action: (partition: number, aggregate: AggregateKey) => Promise<T>) =>
    async (from: string, body: Uint8Array): Promise<Uint8Array> => {
      checkMember(init.state(), from)
      const { aggregate } = decodeJson<{ readonly aggregate: AggregateKey }>(body)
      checkAggregateKey(aggregate)
      const partition = partitionOf(aggregate)
      return encodeJson(await leaderWait.run(partition, () => action(partition, aggregate)))
    }
  rpc.serve(snapshotMethod, onLeader(inspector.snapshot))
  rpc.serve(statsMethod, onLeader(inspector.stats))
  rpc.serve(rebuildMethod, onLeader(rebuilder.step))
  rpc.serve(listMethod, (from, body) => {
    checkMember(init.state(), from)
    const { type, after } = decodeJson<{ readonly type: string; readonly after: string | null }>(body)
    return encodeJson(inspector.list(type, after))
  })

  async function ask<T>(
    method: string,
    aggregate: AggregateKey,
    call: InspectOptions & { readonly here: (partition: number, aggregate: AggregateKey) => Promise<T> },
  ): Promise<T> {
    checkAggregateKey(aggregate)
    const partition = partitionOf(aggregate)
    return await router.route({
      partition,
      timeoutMs: checkPositive('timeoutMs', call.timeoutMs ?? timeoutMsDefault),
      signal: call.signal,
      here: () => call.here(partition, aggregate),
      there: async (peerId, { timeoutMs }) =>
        decodeJson<T>(await rpc.request(peerId, method, encodeJson({ aggregate }), { timeoutMs })),
    })
  }

  /** Polls the leader until the rebuild is done, and retries while the leader is overloaded. */
  async function rebuildOne(
    aggregate: AggregateKey,
    options: { readonly signal: AbortSignal | undefined; readonly onSequence: (sequence: number) => void },
  ): Promise<RebuiltSnapshot> {
    for (;;) {
      options.signal?.throwIfAborted()
      try {
        const step: RebuildStep = await ask(rebuildMethod, aggregate, {
          ...(options.signal === undefined ? {} : { signal: options.signal }),
          here: rebuilder.step,
        })
        if (step.type === 'done') return step.rebuilt
        options.onSequence(step.sequence)
      } catch (error) {
        if (!isGlynError(error) || error.code !== 'OVERLOADED') throw error
        await pause(clock, overloadedPauseMs)
      }
    }
  }

  /**
   * Collects the sorted ids of the aggregates that each node leads. An aggregate whose leader changes during the
   * listing may be missing.
   */
  async function listAll(type: string, signal: AbortSignal | undefined): Promise<readonly string[]> {
    const members = [...init.state().nodes.values()].filter(({ state }) => state !== 'removed')
    const ids = new Set<string>()
    for (const { peerId, name } of members) {
      if (peerId !== self && !init.isConnected(peerId)) continue
      let after: string | null = null
      do {
        signal?.throwIfAborted()
        const page: ReturnType<AggregateInspector['list']> = await listOf(peerId, { type, after }, name)
        for (const id of page.ids) ids.add(id)
        after = page.next
        await nextTurn(clock)
      } while (after !== null)
    }
    return [...ids].sort()
  }

  async function listOf(
    peerId: string,
    request: { readonly type: string; readonly after: string | null },
    name: string,
  ): Promise<ReturnType<AggregateInspector['list']>> {
    if (peerId === self) return inspector.list(request.type, request.after)
    try {
      const answer = await rpc.request(peerId, listMethod, encodeJson(request), { timeoutMs: listTimeoutMs })
      return decodeJson(answer)
    } catch (cause) {
      const why = messageOf(cause)
      throw new GlynError(
        'UNAVAILABLE',
        `node ${name} (${peerId}) did not say which aggregates it leads: ${why}`,
        {
          cause,
        },
      )
    }
  }

  return {
    latestSnapshot: (type, id, options = {}) =>
      ask(snapshotMethod, { type, id }, { ...options, here: inspector.snapshot }),
    aggregateStats: (type, id, options = {}) =>
      ask(statsMethod, { type, id }, { ...options, here: inspector.stats }),
    async rebuildSnapshots(type, { id, signal, onProgress } = {}) {
      // Validate the type before listing anything.
      checkAggregateKey({ type, id: id ?? 'any' })
      rebuilder.check(type)
      const ids = id === undefined ? await listAll(type, signal) : [id]
      const summary = {
        rebuilt: 0,
        failed: 0,
        busy: 0,
        failures: [] as { readonly aggregate: AggregateKey; readonly error: string }[],
        differences: [] as SnapshotDifference[],
        differencesTotal: 0,
      }
      for (const [done, each] of ids.entries()) {
        const aggregate = { type, id: each }
        const reportProgress = (sequence: number): void =>
          onProgress?.({ done, total: ids.length, current: { aggregate, sequence } })
        reportProgress(0)
        const startedAt = clock.now()
        const { result, differences, error } = await rebuildOne(aggregate, {
          signal,
          onSequence: reportProgress,
        })
        summary[result] += 1
        if (error !== null && summary.failures.length < listedMax) summary.failures.push({ aggregate, error })
        summary.differencesTotal += differences.length
        summary.differences.push(...differences.slice(0, Math.max(0, listedMax - summary.differences.length)))
        // Leave half of the time to other work.
        if (done + 1 < ids.length) await pause(clock, Math.min(1000, clock.now() - startedAt))
      }
      onProgress?.({ done: ids.length, total: ids.length, current: null })
      return summary
    },
  }
}
