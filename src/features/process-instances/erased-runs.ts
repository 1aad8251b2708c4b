// Finds the runs of workflows that a restore brings back as running, although their keys are destroyed. They cannot be replayed.
import { recordedGrouping } from '../../cluster/cluster-state.ts'
import { readClusterSettings } from '../../cluster/node-settings.ts'
import { removedEventType } from '../../core/aggregate/system-types.ts'
import { invariant } from '../../core/assert.ts'
import { parseSealed } from '../../core/events/sealed-data.ts'
import { partitionOf } from '../../core/partitions/partition-of.ts'
import { processOf } from '../../readers/process/process-aggregate.ts'
import { byBytes } from '../../store/key-order.ts'
import type { KeyStore, SubjectKey } from '../../store/key-store.ts'
import type { LocalStore } from '../../store/store.ts'
import { dataOf } from './local-instances.ts'

const rowsPerRead = 1000

export interface ErasedRun {
  /** The workflow's original name. */
  readonly workflow: string
  readonly id: string
}

/** Takes the stores of a restored directory, in which all entries are committed. */
export function findErasedRuns(store: LocalStore, keys: KeyStore): readonly ErasedRun[] {
  const cluster = readClusterSettings(store)
  invariant(cluster !== undefined, 'a restored directory has a cluster')
  const runs = keys.destroyed().flatMap(key => {
    const { type, id } = key.aggregate
    const workflow = processOf(type)
    if (workflow === undefined) return []
    const partition = partitionOf(key.aggregate, cluster.partitions, recordedGrouping(cluster, type))
    return isNeededByRun(store, key, partition) ? [{ workflow, id }] : []
  })
  return runs.sort((a, b) => byBytes(a.workflow, b.workflow) || byBytes(a.id, b.id))
}

/** A run also has keys that only link it to a person. It continues without those. */
function isNeededByRun(store: LocalStore, key: SubjectKey, partition: number): boolean {
  let hasTurn = false
  for (let fromSequence = 1; ;) {
    const range = { partition, fromSequence, throughIndex: Number.MAX_SAFE_INTEGER, limit: rowsPerRead }
    const rows = store.readAggregate(key.aggregate, range)
    for (const row of rows) {
      const { ended, turn } = dataOf(row)
      if (ended === true || row.type === removedEventType) return false
      hasTurn ||= turn !== undefined && parseSealed(row.data)?.keys[0] === key.id
      fromSequence = row.sequence + 1
    }
    if (rows.length < rowsPerRead) return hasTurn
  }
}
