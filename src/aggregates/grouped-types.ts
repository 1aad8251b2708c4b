// Tracks which aggregate types are grouped, which determines an aggregate's partition. The code declares it, and the
// controller's log records it before the first event. Nodes without the code can therefore find the aggregates, and
// later code changes do not lose them.

import { type ClusterState, isGroupedType } from '../cluster/cluster-state.ts'
import type { ControllerLog } from '../cluster/controller-log.ts'
import type { MemberCalls } from '../cluster/member-calls.ts'
import type { Clock } from '../core/clock.ts'
import type { AggregateKey } from '../core/command.ts'
import { GlynError, isGlynError } from '../core/errors.ts'
import { partitionOf } from '../core/partition-of.ts'
import { firstEvent } from '../store/event-page.ts'
import { readWithFetch } from '../store/read-with-fetch.ts'
import type { LocalStore } from '../store/store.ts'
import { pause } from '../time/waiting.ts'
import type { AggregateBinding, AggregateHost } from './aggregate-host.ts'

const timeoutMs = 5000
const pollIntervalMs = 10

export interface GroupedTypes {
  /** Returns a number from 1 to the partition count. */
  partitionOf(aggregate: AggregateKey): number
  /**
   * Must be awaited before any operation on aggregates of this type. Returns undefined if no wait is needed. Throws
   * INVALID_ARGUMENT if the type already has ungrouped events, or while a member's release does not support groups.
   */
  record(type: string): Promise<void> | undefined
}

export function createGroupedTypes(init: {
  readonly members: MemberCalls
  readonly clock: Clock
  readonly host: () => Pick<AggregateHost, 'head'>
  readonly store: Pick<LocalStore, 'readPartition' | 'fetch'>
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly state: () => ClusterState
  readonly controller: () => Pick<ControllerLog, 'submit'>
  readonly dataPartitions: () => readonly number[]
}): GroupedTypes {
  const { members, clock, aggregates, state, dataPartitions } = init
  const recording = new Map<string, Promise<void>>()

  const isDeclared = (type: string): boolean => aggregates.get(type)?.definition.grouped === true
  /** Returns undefined if nothing is recorded for the type yet. */
  const recorded = (type: string): boolean | undefined => {
    const { settings } = state()
    return settings === undefined ? undefined : isGroupedType(settings, type)
  }

  async function hasTypeLocally(partition: number, type: string): Promise<boolean> {
    const throughIndex = await init.host().head(partition)
    const filter = { aggregateTypes: [type] }
    const read: LocalStore['readPartition'] = (id, range) =>
      init.store.readPartition(id, { ...range, filter })
    const first = await readWithFetch(init.store, () =>
      firstEvent(read, partition, { afterIndex: 0, throughIndex }),
    )
    return first !== undefined
  }

  const hasType = members.method<{ readonly partition: number; readonly type: string }, boolean>(
    'aggregate.has-type',
    ({ partition, type }) => hasTypeLocally(partition, type),
    { partitionOf: ({ partition }) => partition },
  )

  /**
   * Asks all leaders whether the type is new, and records the result. Only code without `grouped` could write a first
   * event in between, and running different code for one type is an error anyway.
   */
  async function record(type: string): Promise<void> {
    const found = await Promise.all(
      dataPartitions().map(partition => hasType.onLeader(partition, { partition, type }, { timeoutMs })),
    )
    const isGrouped = !found.includes(true)
    const command = { type: 'group-type', aggregateType: type, isGrouped } as const
    await init
      .controller()
      .submit(command, { timeoutMs })
      .catch((cause: unknown) => {
        if (!isGlynError(cause)) throw cause
        const text = `${type} is declared with \`grouped: true\`, which the cluster could not record yet: ${cause.message}`
        throw new GlynError(cause.code, text, { cause })
      })
    // The first record wins: another node may have been faster and written events since.
    const untilMs = clock.now() + timeoutMs
    while (recorded(type) === undefined) {
      if (clock.now() > untilMs)
        throw new GlynError(
          'UNAVAILABLE',
          `${type} was recorded as grouped, but this node has not received that change yet`,
        )
      await pause(clock, pollIntervalMs)
    }
    refuseHistory(type)
  }

  function refuseHistory(type: string): void {
    if (recorded(type) !== false) return
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${type} is declared with \`grouped: true\`, but already has ungrouped events. Remove \`grouped\`, or use a new type name`,
    )
  }

  return {
    partitionOf: aggregate =>
      partitionOf(aggregate, dataPartitions().length, recorded(aggregate.type) ?? isDeclared(aggregate.type)),
    record(type) {
      if (!isDeclared(type) || recorded(type) === true) return undefined
      const known = recording.get(type)
      if (known !== undefined) return known
      const promise = recorded(type) === false ? Promise.resolve(type).then(refuseHistory) : record(type)
      recording.set(type, promise)
      const forget = (): void => void recording.delete(type)
      promise.then(forget, forget)
      return promise
    },
  }
}
