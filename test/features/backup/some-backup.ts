import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import type { RestorePoints } from '../../../src/features/backup/restore-points.ts'
import { writeBackup } from '../../../src/features/backup/write-backup.ts'
import type { Entry } from '../../../src/raft/entry.ts'
import type { LogCopy } from '../../../src/readers/log-copy.ts'
import { gather } from '../../support/gather.ts'
import { added, type Draft, logOf, noop } from './some-log.ts'

export const signal: AbortSignal = new AbortController().signal
export const cluster = { clusterId: 'old', topic: 'test', scope: 'default', partitions: 3, replicas: 3 }

/** Ids of counters that belong there. */
const idsIn = (partition: number): string[] =>
  [...'abcdefghijklmnop'].filter(id => partitionOf({ type: 'counter', id }, 3) === partition)
export const [a = ''] = idsIn(1)
const [b = '', c = ''] = idsIn(3)

export const logs = new Map<number, readonly Entry[]>([
  [1, logOf([noop, ...many(a, 200)])],
  [2, logOf([noop])],
  [3, logOf([...many(b, 50), noop, added('x', 1, 'glyn.outcome'), ...many(c, 60)])],
])

function many(id: string, count: number): Draft[] {
  return Array.from({ length: count }, (_, n) => added(id, n + 1))
}

/** So many entries at a time. `failing`: the log of the last partition cannot be read to its end. */
export const copyOf = ({ page = 40, failing = false } = {}): LogCopy => ({
  has: async () => true,
  head: async partition => logs.get(partition)?.length ?? 0,
  async *entries(partition, throughIndex) {
    for (let from = 0; from < throughIndex; from += page) {
      if (failing && partition === 3 && from > 0) throw new Error('the disk is gone')
      yield (logs.get(partition) ?? []).slice(from, Math.min(from + page, throughIndex))
    }
  },
})

const none: RestorePoints = { make: async () => ({ type: 'none', why: 'nobody leads' }) }
export const init: Omit<Parameters<typeof writeBackup>[0], 'copy'> = {
  restorePoints: none,
  settings: () => cluster,
  timeMs: 0,
  signal,
}

export const bytesOf = async (options: Parameters<typeof copyOf>[0] = {}): Promise<Buffer> =>
  Buffer.concat(await gather(writeBackup({ ...init, copy: copyOf(options) })))

export async function* pieces(bytes: Buffer, size = 777): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}
