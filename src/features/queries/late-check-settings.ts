// Tells the automatic checks of late entries how long this node's history is, and whether it has lost events.

import type { ClusterState } from '../../cluster/cluster-state.ts'
import { removedEventType } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { passesSinceRenamed } from '../../core/events/event-filter.ts'
import { readsType } from '../../readers/query/own-upcasters.ts'
import type { EventSource } from '../../readers/query/query.ts'
import {
  type LateCheckLimits,
  type LateCheckSettings,
  lateCheckLimits,
} from '../../readers/query/verify/late-checks.ts'
import type { EventKind, LocalStore } from '../../store/store.ts'

/** Each query with late entries asks for the counts every second. */
const countsKeptMs = 5000

export interface LateCheckNeeds {
  readonly options: { readonly onLateEntries: LateCheckSettings['mode'] }
  readonly lateCheckLimits: Partial<LateCheckLimits> | undefined
  readonly store: Pick<LocalStore, 'eventKinds'>
  readonly clock: Clock
  readonly self: string
  state(): ClusterState
  isLocal(partition: number): boolean
  random(): number
}

export function lateCheckSettings(needs: LateCheckNeeds, source: EventSource): LateCheckSettings {
  let recent = { kinds: [] as readonly EventKind[], untilMs: Number.NEGATIVE_INFINITY }
  const count = (kinds: readonly EventKind[], isCounted: (kind: EventKind) => boolean): number =>
    kinds.reduce((sum, kind) => sum + (isCounted(kind) ? kind.events : 0), 0)
  return {
    ...lateCheckLimits,
    ...needs.lateCheckLimits,
    mode: needs.options.onLateEntries,
    random: needs.random,
    countLocalEvents(filter) {
      const offloads = needs.state().nodes.get(needs.self)?.oldEvents !== undefined
      if (offloads || !source.heads().keys().every(needs.isLocal)) return null
      const nowMs = needs.clock.now()
      if (nowMs >= recent.untilMs) recent = { kinds: needs.store.eventKinds(), untilMs: nowMs + countsKeptMs }
      return count(recent.kinds, kind =>
        passesSinceRenamed(filter, { ...kind, type: kind.eventType }, source.renamed),
      )
    },
    lossesOf(filter) {
      const removals = count(
        needs.store.eventKinds(),
        kind => kind.eventType === removedEventType && readsType(filter, kind.aggregateType),
      )
      return `${source.forgottenSubjects(filter)} ${removals}`
    },
  }
}
