// The rows that say which cluster a Store holds, who leads, and where each log ends.
import type { ReplicaId } from '../../core/partitions/replica-id.ts'
import type { Row } from '../../store/row-store.ts'
import type { ClusterRow, LogEnd } from '../log-store.ts'
import { base64 } from './entry-rows.ts'
import { padded, rowFormat } from './rows.ts'

/** Each heartbeat reads all rows with this prefix. */
export const statePrefix = 'state/'
export const clusterKey = 'state/cluster'
export const headPrefix = 'state/head/'
export const nodePrefix = 'state/node/'

export const headKey = (partition: number): string => headPrefix + padded(partition, 4)
export const nodeKey = (id: ReplicaId): string => nodePrefix + encodeURIComponent(id)
export const noteKey = (partition: number): string => `note/${padded(partition, 4)}`
export const fenceKey = (partition: number): string => `fence/${padded(partition, 4)}`

/** While a restore fills the store, the row names only the cluster that it will create. */
export type ClusterJson = ClusterRow | { readonly reservedFor: string | null; readonly writes: number }

export const clusterText = (cluster: ClusterJson): string => JSON.stringify({ format: rowFormat, ...cluster })

/** A copy of the head's leadership, on which notes are conditional, so that they do not race with commits. */
export interface FenceJson {
  readonly clusterId: string
  readonly term: number
  readonly leader: ReplicaId | null
  /** Rises with each write, so that a late or repeated one fails its condition. */
  readonly writes: number
}

export interface Head extends FenceJson {
  readonly isHalted?: true
  readonly index: number
  readonly hash: string
}

export const endFields = ({ index, hash }: LogEnd) => ({ index, hash: base64(hash) })

/** Gives the partition a head without a leader. */
export function newHead(clusterId: string, partition: number, last: LogEnd & { term: number }): Row {
  const head: Head = { clusterId, term: last.term, leader: null, writes: 0, ...endFields(last) }
  return { key: headKey(partition), value: JSON.stringify(head) }
}
