// Everything that a running node reports about itself and its cluster.
import type { AggregateHost } from '../aggregates/aggregate-host.ts'
import type { NodeApi } from '../api/node-api.ts'
import type { ClusterState } from '../cluster/cluster-state.ts'
import type { MemberContacts } from '../cluster/member-contacts.ts'
import type { Timings } from '../core/timings.ts'
import type { Reactions } from '../readers/reactions/reactions.ts'
import type { LocalStore } from '../store/store.ts'
import { createActivity } from './activity.ts'
import { describeDefinitions } from './definitions.ts'
import { createFlow } from './flow.ts'
import { createNodeInspection } from './inspection/node-inspection.ts'
import { createSharedInspection } from './inspection/shared-inspection.ts'
import { createSpeed } from './speed.ts'
import { createStatusApi } from './status-api.ts'
import { createStoryApi } from './story/story-of-node.ts'

/** A leader that does not report the progress of consumers within this time is left out. */
const consumersTimeoutMs = 1000

export type DiagnosisNeeds = Parameters<typeof createStatusApi>[0] &
  Omit<Parameters<typeof createNodeInspection>[0], 'store'> &
  Omit<Parameters<typeof createSharedInspection>[0], 'store'> & {
    readonly self: string
    readonly store: LocalStore
    readonly state: () => ClusterState
    readonly host: AggregateHost
    readonly reactions: Reactions
    readonly memberContacts: Pick<MemberContacts, 'isThere'>
    readonly loadEvents: NodeApi['loadEvents']
    readonly questionTimings: Timings
    readonly closed: AbortSignal
  }

export function startDiagnosis(needs: DiagnosisNeeds) {
  const { store, gate, host, reactions, aggregates, counts } = needs
  const queries = needs.queries.host
  const { isThere } = needs.memberContacts
  const status = createStatusApi(needs)
  const timings = { command: host.timings, query: needs.questionTimings, handler: reactions.timings }
  const { speed, traffic } = createSpeed({
    ...needs,
    timings: { ...timings, ...host.traffic, sentByHandler: reactions.sentByHandlers },
    isThere,
  })
  return {
    ...status,
    definitions: () => describeDefinitions(aggregates, queries),
    timings: () => ({
      command: timings.command.read(),
      query: timings.query.read(),
      handler: timings.handler.read(),
    }),
    speed,
    flow: createFlow({
      traffic,
      aggregates,
      queries,
      reactions,
      eventKinds: gate === undefined ? () => store.eventKinds() : () => [],
      consumers: () => needs.consumers({ timeoutMs: consumersTimeoutMs }),
    }),
    activity: createActivity({ ...needs, isThere, counts: counts.commands }),
    ...createStoryApi({ ...needs, explain: status.explain, types: () => [...aggregates.keys()] }),
    ...(gate === undefined
      ? createNodeInspection(needs)
      : createSharedInspection({ ...needs, store: gate.store })),
  }
}
