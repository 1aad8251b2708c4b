// Chooses what decides commands: aggregates on the log that this node replicates, or on the store that all nodes share.
import { levelForRemovals, levelForSealedRejections } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import { cutsAggregate } from '../../core/event-order.ts'
import type { Log } from '../../core/log.ts'
import {
  type AggregateBinding,
  type AggregateHost,
  createAggregateHost,
} from '../../partition/aggregate-host.ts'
import { type ClaimsInit, claimAggregate } from '../../partition/claims.ts'
import type { Quarantine } from '../../partition/quarantine.ts'
import type { RaftEngine } from '../../partition/raft-engine.ts'
import { createRaftJournal } from '../../partition/raft-journal.ts'
import { createSharedJournal } from '../../partition/shared-journal.ts'
import { tracedCommand } from '../../platform/tracing.ts'
import type { Reactions } from '../../reaction/reactions.ts'
import type { SharedStore } from '../../store/shared-store.ts'
import type { LocalStore } from '../../store/store.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'
import { retentionAggregate } from '../removal/retention-aggregate.ts'
import { secretAggregate } from './claim-registers.ts'
import type { EventOrder } from './event-order.ts'
import type { NodePubsub } from './node-pubsub.ts'

/** Names the code of aggregates that are glyn-node's own: a snapshot of a form that is no more is not used. */
const ownCode = 'glyn:1'
const ownAggregates = new Map(
  [claimAggregate, secretAggregate, cutsAggregate, retentionAggregate].map(one => [one.type, one]),
)

/** What is asked of a node that must not decide anything is refused with the reason. */
export function guardHost(host: AggregateHost, refusal: () => Error | null): AggregateHost {
  return {
    ...host,
    execute(partition, command) {
      const reason = refusal()
      return reason === null
        ? tracedCommand(command, 'leader', one => host.execute(partition, one))
        : Promise.reject(reason)
    },
    append(partition, appends) {
      const reason = refusal()
      return reason === null ? host.append(partition, appends) : Promise.reject(reason)
    },
  }
}

export function assembleHost(init: {
  readonly store: LocalStore
  readonly shared?: SharedStore
  readonly clock: Clock
  readonly log: Log
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  /** Files of aggregates that could not be loaded. */
  readonly aggregateProblems?: () => readonly string[]
  readonly actorsMax?: number
  readonly engine: RaftEngine
  readonly cipher: SubjectCipher
  readonly quarantine: Quarantine
  /** See `AggregateHostInit`. */
  readonly recordGrouped: (type: string) => Promise<void> | undefined
  /** Of the cluster. */
  readonly level: () => number
  readonly reactions: Pick<Reactions, 'aggregates'>
  readonly claims: ClaimsInit
  readonly pubsub: Pick<NodePubsub, 'sharedFeed' | 'appended'>
  readonly order: () => Pick<EventOrder, 'whenAllReached'> | undefined
}): AggregateHost {
  const { store, shared, clock, log, engine, cipher, quarantine, pubsub } = init
  const own = new Map<string, AggregateBinding>()
  const ownOf = (type: string): AggregateBinding | undefined => {
    const definition = ownAggregates.get(type) ?? init.reactions.aggregates.get(type)
    if (definition !== undefined && !own.has(type)) own.set(type, { definition, definitionId: ownCode })
    return own.get(type)
  }
  const hosting = {
    statusOf: engine.status,
    clock,
    log,
    // Not copied: the code of users may change.
    aggregates: {
      get: (type: string) => init.aggregates.get(type) ?? ownOf(type),
      has: (type: string) => init.aggregates.has(type) || init.reactions.aggregates.has(type),
      keys: () => [...init.aggregates.keys(), ...init.reactions.aggregates.keys()],
      problems: init.aggregateProblems ?? (() => []),
    },
    quarantine,
    recordGrouped: init.recordGrouped,
    ...(init.actorsMax === undefined ? {} : { cache: { actorsMax: init.actorsMax } }),
  }
  if (shared === undefined || pubsub.sharedFeed === undefined)
    return createAggregateHost({
      ...hosting,
      journal: createRaftJournal({ engine, store, clock, cipher }),
      claims: init.claims,
      whenAllReached: places => init.order()?.whenAllReached(places),
      mayRemove: () => init.level() >= levelForRemovals,
      sealsRejections: () => init.level() >= levelForSealedRejections,
    })
  const { headOf } = pubsub.sharedFeed
  const journal = createSharedJournal({ store: shared, clock, log, headOf, onAppended: pubsub.appended })
  const host = createAggregateHost({ ...hosting, journal })
  pubsub.sharedFeed.onTruncated(({ partition }) => host.truncated(partition))
  return host
}
