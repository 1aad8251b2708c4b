// The bytes of a backup, made while the node runs: every partition up to a restore point, made when the backup begins.
import type { ClusterSettings } from '../cluster/cluster-state.ts'
import { GlynError, toErrorBody } from '../core/errors.ts'
import { formatToken } from '../core/token.ts'
import { packageVersion } from '../platform/version.ts'
import type { LogCopy } from '../runtime/parts/log-copy.ts'
import type { RestorePoints } from '../runtime/parts/restore-points.ts'
import type { BackupHeader, Gap, HistoryPart } from './backup-contents.ts'
import { backupVersion } from './backup-contents.ts'
import { encodeBackup, jsonFrame } from './encode-backup.ts'

/** How far every partition is, with everything that was acknowledged before the call. */
export async function readHeads(
  copy: LogCopy,
  partitions: readonly number[],
  signal: AbortSignal,
): Promise<ReadonlyMap<number, number>> {
  const found = partitions.map(async partition => [partition, await copy.head(partition, signal)] as const)
  return new Map(await Promise.all(found))
}

/**
 * Yields the magic, the header, frames of entries, and the end. Entries whose only copy is in a damaged archive become gaps.
 * What fails before the first bytes is thrown; later it is
 * the last frame, and thrown then.
 */
export async function* writeBackup(init: {
  readonly copy: LogCopy
  readonly restorePoints: RestorePoints
  /** Where the events rest when they do not rest on the nodes: INVALID_ARGUMENT. */
  readonly elsewhere?: string | null
  /** Asked once the positions are known: what is in them may depend on a newer setting. */
  readonly settings: () => ClusterSettings
  readonly timeMs: number
  readonly signal: AbortSignal
}): AsyncGenerator<Uint8Array, void, undefined> {
  const { copy, restorePoints, signal, elsewhere = null } = init
  if (elsewhere !== null) {
    throw new GlynError(
      'INVALID_ARGUMENT',
      `the events rest in ${elsewhere}, and not on the nodes; allowed: the backup of that database, or glyn-node export`,
    )
  }
  const partitions = Array.from({ length: init.settings().partitions }, (_, place) => place + 1)
  const point = await restorePoints.make(partitions, signal)
  const heads = point.type === 'made' ? point.positions : await readHeads(copy, partitions, signal)
  const header: BackupHeader = {
    version: backupVersion,
    cluster: init.settings(),
    token: formatToken(heads),
    restorePoint:
      point.type === 'made' ? { isMade: true, closedMs: point.closedMs } : { isMade: false, why: point.why },
    takenAt: new Date(init.timeMs).toISOString(),
    nodeVersion: packageVersion,
  }
  async function* history(): AsyncGenerator<HistoryPart> {
    const gaps: Gap[] = []
    for (const [partition, index] of heads) {
      for await (const entries of copy.entries(partition, index, signal, undefined, gap => gaps.push(gap)))
        yield* [...gaps.splice(0), { partition, entries }]
      yield* gaps.splice(0)
    }
  }
  try {
    yield* encodeBackup(header, history(), heads)
  } catch (error) {
    yield jsonFrame('error', toErrorBody(error))
    throw error
  }
}
