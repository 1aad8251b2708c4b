// Reads the versions of the instances in the partitions that this node leads. It reads the store directly, because loading
// every instance would evict the aggregates that are in use from the host's cache.
import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import type { Clock } from '../../core/clock.ts'
import type { AggregateKey } from '../../core/command.ts'
import type { StoredEvent } from '../../core/record.ts'
import { removedEventType } from '../../core/system-types.ts'
import { versionOf } from '../../readers/process/define-migrations.ts'
import {
  applyStep,
  emptyInstance,
  type InstanceState,
  instanceType,
  type Reacted,
  unlistedType,
} from '../../readers/process/process-aggregate.ts'
import { readWithFetch } from '../../store/read-with-fetch.ts'
import type { SharedStore } from '../../store/shared-store.ts'
import type { LocalStore } from '../../store/store.ts'
import type { ReadBudget } from '../../time/read-budget.ts'

/** The number of ids that one page lists, including those in the partitions of other leaders. */
const idsPerPage = 1000
/** A page ends early after this time, for example if its steps must be fetched from the archive. */
const pageMsMax = 500
/** Each of these reads is one page of the read budget. */
const idsPerRead = 250
const instancesPerRead = 16
const stepsPerRead = 200

export interface LocalInstancesNeeds {
  readonly clock: Clock
  readonly readBudget: ReadBudget
  readonly host: Pick<AggregateHost, 'head'>
  readonly store: LocalStore
  /** Undefined if the nodes store the events. */
  readonly gate: { readonly store: SharedStore } | undefined
  readonly partitionOf: (aggregate: AggregateKey) => number
}

export interface PageRequest {
  /** The original name. */
  readonly process: string
  readonly partitions: readonly number[]
  /** The page begins after this id. */
  readonly after: string | null
}

export interface ListedInstance {
  readonly id: string
  /** Null if the instance has ended. */
  readonly version: number | null
}

export interface InstancePage {
  readonly instances: readonly ListedInstance[]
  /** The last id that the page covers, or null if no instance follows. */
  readonly next: string | null
}

type StoredKey = AggregateKey & { readonly sequence: number }

/** The reads that a local and a shared store have in common. */
interface Steps {
  list(filter: Parameters<SharedStore['aggregates']>[0]): Promise<readonly StoredKey[]>
  read(key: AggregateKey, fromSequence: number, limit: number): Promise<readonly StoredEvent[]>
  snapshot(key: AggregateKey): Promise<{ readonly sequence: number; readonly state: string } | undefined>
}

/** The page includes every step that was acknowledged before the call. Throws NOT_LEADER. */
export async function readLocalPage(needs: LocalInstancesNeeds, request: PageRequest): Promise<InstancePage> {
  const { clock, host, readBudget, partitionOf } = needs
  const heads = new Map(
    await Promise.all(request.partitions.map(async one => [one, await host.head(one)] as const)),
  )
  const steps = needs.gate === undefined ? localSteps(needs, heads) : sharedSteps(needs.gate.store)
  const type = instanceType(request.process)
  const nextPage = (): Promise<void> => readBudget.nextPage('awaited')
  const untilMs = clock.now() + pageMsMax
  const instances: ListedInstance[] = []
  let { after } = request
  for (let count = 0; count < idsPerPage; count += idsPerRead) {
    await nextPage()
    const listed = await steps.list({
      type,
      ...(after === null ? {} : { after: { type, id: after } }),
      limit: idsPerRead,
    })
    const own = listed.filter(key => heads.has(partitionOf(key)))
    for (let from = 0; from < own.length; from += instancesPerRead) {
      const last = instances.at(-1)
      if (last !== undefined && clock.now() > untilMs) return { instances, next: last.id }
      await nextPage()
      const group = own.slice(from, from + instancesPerRead)
      instances.push(...(await Promise.all(group.map(key => readInstance(steps, key, nextPage)))))
    }
    if (listed.length < idsPerRead) return { instances, next: null }
    after = listed.at(-1)?.id ?? null
  }
  return { instances, next: after }
}

async function readInstance(
  steps: Steps,
  stored: StoredKey,
  nextPage: () => Promise<void>,
): Promise<ListedInstance> {
  const { sequence, ...key } = stored
  // Most instances have ended, which their last step shows. Only notes of refused commands can follow it.
  const [last] = await steps.read(key, sequence, 1)
  let step = last
  while (step?.type === unlistedType && step.sequence > 1) {
    await nextPage()
    const [previous] = await steps.read(key, step.sequence - 1, 1)
    step = previous?.sequence === step.sequence - 1 ? previous : undefined
  }
  if (
    last === undefined ||
    step === undefined ||
    step.type === removedEventType ||
    dataOf(step).ended === true
  )
    return { id: key.id, version: null }
  const snapshot = sequence === 1 ? undefined : await steps.snapshot(key)
  // The version and the end do not depend on the code that took a snapshot.
  let instance =
    snapshot === undefined || snapshot.sequence > sequence
      ? emptyInstance({ emptyState: null })
      : (JSON.parse(snapshot.state) as InstanceState)
  while (instance.sequence < sequence) {
    const limit = Math.min(stepsPerRead, sequence - instance.sequence)
    const rows =
      instance.sequence + 1 === sequence ? [last] : await steps.read(key, instance.sequence + 1, limit)
    for (const row of rows)
      instance =
        row.type === removedEventType
          ? { ...instance, sequence: row.sequence, ended: true }
          : applyStep(instance, { type: row.type, data: dataOf(row) })
    if (rows.length < limit) break
    if (instance.sequence < sequence) await nextPage()
  }
  return { id: key.id, version: instance.ended ? null : versionOf(instance) }
}

const dataOf = ({ data }: StoredEvent): Reacted => JSON.parse(data) as Reacted

function localSteps({ store, partitionOf }: LocalInstancesNeeds, heads: ReadonlyMap<number, number>): Steps {
  const headOf = (partition: number): number => heads.get(partition) ?? 0
  return {
    // Ids in other partitions count towards the limit, or one call could scan the whole store.
    list: async filter =>
      store.aggregates({ ...filter, commitIndexOf: one => heads.get(one) ?? Number.MAX_SAFE_INTEGER }),
    async read(key, fromSequence, limit) {
      const partition = partitionOf(key)
      const range = { partition, fromSequence, throughIndex: headOf(partition), limit }
      return await readWithFetch(store, () => store.readAggregate(key, range))
    },
    snapshot: async key => store.latestSnapshot(key),
  }
}

const sharedSteps = (store: SharedStore): Steps => ({
  list: filter => store.aggregates(filter),
  read: (key, fromSequence, limit) => store.readStream(key, { fromSequence, limit }),
  snapshot: key => store.latestSnapshot(key),
})
