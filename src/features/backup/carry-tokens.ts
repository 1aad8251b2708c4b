// Carries the access tokens of an old node's data directory into a restored cluster. A backup has none, because it would
// revive those that were revoked later.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { foldController } from '../../cluster/controller/fold-controller.ts'
import { readClusterSettings } from '../../cluster/node-settings.ts'
import type { AccessToken } from '../../core/access/rights.ts'
import { invariant } from '../../core/assert.ts'
import { GlynError } from '../../core/errors.ts'
import { parseToken } from '../../core/history/token.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { chainEntries } from '../../store/hash-chain.ts'
import { encodeRecord } from '../../store/record-codec.ts'
import { openStoreReader } from '../../store/sqlite/reader/open-store-reader.ts'
import type { LocalStore } from '../../store/store.ts'
import type { BackupHeader } from './backup-contents.ts'

export interface OldTokens {
  readonly tokens: readonly AccessToken[]
  /** True if the node had stopped before the backup was made, so that it may not know of a revocation. */
  readonly isStale: boolean
}

export interface TokenCarrier {
  /** Call it with the first header, so that a wrong directory does not waste a long restore. Throws CLUSTER_MISMATCH. */
  check(header: BackupHeader): void
  /** Reads the tokens as they are now, and writes them into the restored store. */
  installInto(store: Pick<LocalStore, 'log' | 'write'>): Promise<OldTokens>
}

/** The old node may be running. Throws ENTITY_NOT_FOUND for a directory without a cluster, and the store's errors. */
export function openTokenCarrier(directory: string): TokenCarrier {
  readOldTokens(directory)
  let backup: BackupHeader | undefined
  return {
    check(header) {
      if (backup === undefined) readOldTokens(directory, header)
      backup ??= header
    },
    async installInto(store) {
      invariant(backup !== undefined, 'every backup has a header and an entry')
      const found = readOldTokens(directory, backup)
      await installTokens(store, found.tokens, Date.now())
      return found
    },
  }
}

function readOldTokens(directory: string, backup?: BackupHeader): OldTokens {
  const noCluster = (): GlynError =>
    new GlynError(
      'ENTITY_NOT_FOUND',
      `--tokens-from ${directory}: it holds no cluster. Name the data directory of a node of the old cluster`,
    )
  const path = join(directory, 'glyn.db')
  if (!existsSync(path)) throw noCluster()
  const store = openStoreReader(path)
  try {
    const clusterId = readClusterSettings(store)?.clusterId
    if (clusterId === undefined) throw noCluster()
    if (backup !== undefined && clusterId !== backup.cluster.clusterId)
      throw new GlynError(
        'CLUSTER_MISMATCH',
        `--tokens-from ${directory}: it belongs to cluster ${clusterId}, but the backup is of cluster ${backup.cluster.clusterId}. Name a data directory of that cluster`,
      )
    const ends = new Map(store.recover().map(({ partition, lastIndex }) => [partition, lastIndex]))
    // An uncommitted entry does no harm: nobody has received the secret of such a token.
    const { state } = foldController(store.log(controllerPartition), ends.get(controllerPartition) ?? 0)
    const isStale = [...parseToken(backup?.token ?? '')].some(
      ([partition, index]) => (ends.get(partition) || index) < index,
    )
    return { tokens: [...state.tokens.values()], isStale }
  } finally {
    store.close()
  }
}

/** Appends the tokens to the controller's log of a restored store, which has only its first entry. */
async function installTokens(
  store: Pick<LocalStore, 'log' | 'write'>,
  tokens: readonly AccessToken[],
  timeMs: number,
): Promise<void> {
  const hash = store.log(controllerPartition).hash(1)
  invariant(hash !== undefined, "a restored store has the controller's first entry")
  const drafts = tokens.map((token, at) => ({
    term: 1,
    kind: 'command' as const,
    payload: encodeRecord({
      aggregate: { type: 'glyn.controller', id: 'cluster' },
      commandId: `restore-${at + 1}`,
      firstSequence: at + 1,
      timeMs,
      metadata: '{}',
      events: [{ type: 'create-token', version: 1, data: JSON.stringify({ type: 'create-token', token }) }],
    }),
  }))
  const entries = chainEntries({ index: 1, hash }, drafts)
  const hardState = { term: 1, vote: null, commit: 1 + entries.length }
  const partitions = [{ partition: controllerPartition, hardState, truncateFrom: null, entries }]
  await store.write({ partitions, snapshots: [], settings: {} })
}
