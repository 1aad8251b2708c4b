// Checks guarantee G1 under Raft: an acknowledged entry is durable on a majority of a configuration that may be in effect.
import type { Accepted } from '../../../core/aggregate/outcome.ts'
import { peerIdOf, storageIdOf } from '../../../core/partitions/replica-id.ts'
import type { Configuration } from '../../../raft/configuration.ts'
import { majorityOf } from '../../../raft/quorum.ts'
import type { LocalStore } from '../../../store/store.ts'
import type { SimulatedDisk } from '../world/simulated-disk.ts'
import { type CommitOracle, sameBytes } from './commit-oracle.ts'

export function findMissingMajority(
  { position: { partition, index }, replicas }: Accepted,
  known: {
    readonly oracle: CommitOracle
    /** Lost disks are included, because they counted when they acknowledged. */
    readonly disks: readonly SimulatedDisk[]
    /** Uncommitted configurations are included, because each takes effect when it is appended. */
    readonly configurationsFrom: (index: number) => readonly Configuration[]
  },
): string | null {
  const { oracle, disks } = known
  const entry = oracle.log(partition)[index - 1]?.entry
  if (entry === undefined) return null
  const isOn = (disk: LocalStore | undefined): boolean => {
    const log = disk?.log(partition)
    const hash = log?.hash(index)
    // If the entry has been removed since, only its index and term remain.
    return hash === undefined ? log?.term(index) === entry.term : sameBytes(hash, entry.hash)
  }
  const holds = (id: string): boolean =>
    isOn(disks.find(({ storageId }) => storageId === storageIdOf(id))?.durable)
  const held = disks.filter(({ durable }) => isOn(durable)).length
  if (held < replicas) return `was acknowledged with ${replicas} replicas, but ${held} disks hold it`
  const inEffect = oracle.configurations(partition).findLast(one => one.index <= index)
  const candidates = known.configurationsFrom(inEffect?.index ?? 1).map(({ voters }) => voters)
  if (candidates.some(voters => voters.filter(holds).length >= majorityOf(voters.length))) return null
  const holders = [...new Set(candidates.flat())].filter(holds).map(peerIdOf)
  return `was acknowledged at entry ${index} with ${replicas} replicas, but it is durable only on ${holders.join(', ') || 'no disk'}`
}
