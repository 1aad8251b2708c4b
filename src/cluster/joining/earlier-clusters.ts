// Records that a node has formed its cluster although its archive held the history of others. A node that has joined, or was
// restored, has no such record, so the ancestors of a restored cluster do not count.
import type { LocalStore } from '../../store/store.ts'

const setting = 'earlierClusters'
const namedMax = 3

interface Found {
  readonly location: string
  readonly clusterIds: readonly string[]
}

type EarlierClusters = { readonly type: 'none' | 'unchecked' } | ({ readonly type: 'found' } & Found)

const rowOf = (record: EarlierClusters): Readonly<Record<string, string>> => ({
  [setting]: JSON.stringify(record),
})

/** A node that has an archive writes this row when it forms a cluster. */
export const uncheckedArchiveRow = rowOf({ type: 'unchecked' })

export const readEarlierClusters = (store: Pick<LocalStore, 'settings'>): EarlierClusters =>
  JSON.parse(store.settings().get(setting) ?? '{"type":"none"}') as EarlierClusters

export async function rememberEarlierClusters(store: LocalStore, found: Found): Promise<void> {
  if (found.clusterIds.length === 0) return await forgetEarlierClusters(store)
  await store.write({ partitions: [], snapshots: [], settings: rowOf({ type: 'found', ...found }) })
}

export async function forgetEarlierClusters(store: LocalStore): Promise<void> {
  await store.write({ partitions: [], snapshots: [], settings: { [setting]: null } })
}

/** Returns the note that the log, `status` and `doctor` show, or null. */
export function describeEarlierClusters(
  store: Pick<LocalStore, 'settings'>,
): { readonly what: string; readonly todo: string } | null {
  const record = readEarlierClusters(store)
  if (record.type !== 'found') return null
  const { location, clusterIds } = record
  // The ids sort by age, and the newest cluster is the likeliest predecessor.
  const named = clusterIds.slice(-namedMax).join(', ')
  const more = clusterIds.length > namedMax ? ` and ${clusterIds.length - namedMax} more` : ''
  return {
    what: `this node formed a new, empty cluster although the archive ${location} had the history of cluster ${named}${more}`,
    todo: 'if its data is missing, stop it, and mount its volume or restore that history. If the new cluster is intended, end this note with glyn-node keep-cluster on this node',
  }
}
