// A group as the other parts of a node see it, in the terms of the seam.

import type { GroupStatus, ReplicaProgress } from '../core/partitions/group-status.ts'
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { Configuration } from '../raft/configuration.ts'
import { type Entry, isKnownHash } from '../raft/entry.ts'
import { entryBytes } from '../raft/entry-bytes.ts'
import type { LogReader } from '../raft/raft.ts'
import type { PartitionGroup } from '../replication/partition-engine.ts'
import type { Liveness } from './liveness.ts'
import type { LogGroup } from './log-group.ts'

/** Beyond these limits, proposals and reads are refused. They are the same as with Raft. */
const pendingBytesMax = 4 * 1024 * 1024
const readsMax = 10_000

export interface GroupViewInit {
  readonly self: ReplicaId
  readonly cache: LogReader
  readonly liveness: Liveness
  readonly configurationOf: (partition: number) => Configuration
  /** A follower that lags by at most this many entries may take over. */
  readonly caughtUpEntriesMax: number
}

export function viewOf(group: LogGroup, init: GroupViewInit): PartitionGroup {
  const { self, liveness } = init
  const { partition } = group

  /** A leader that is no longer placed counts as a voter until it has transferred the partition. */
  function configuration(): Configuration {
    const placed = init.configurationOf(partition)
    if (!group.isLeading || placed.voters.includes(self)) return placed
    return { voters: [...placed.voters, self], learners: placed.learners.filter(id => id !== self) }
  }

  /** Nodes report their lag with each heartbeat. For a node that is down, nothing is known. */
  function progressOf(id: ReplicaId, voter: boolean): ReplicaProgress {
    const active = liveness.isAlive(id)
    const lag = liveness.nodes().get(id)?.report.lag[partition] ?? 0
    const match = active ? Math.max(0, group.cached.index - lag) : 0
    const caughtUp = active && lag <= init.caughtUpEntriesMax
    return { id, voter, match, active, caughtUp }
  }

  function status(): GroupStatus {
    const { term, leader, isLeading, canServe, cached } = group
    const current = configuration()
    const others = isLeading ? [...current.voters, ...current.learners].filter(id => id !== self) : []
    return {
      id: self,
      role: isLeading ? 'leader' : 'follower',
      term,
      leader,
      canServe,
      commitIndex: cached.index,
      durableIndex: cached.index,
      lastIndex: isLeading ? group.proposed.index : cached.index,
      configuration: current,
      transferTarget: group.successor,
      progress: others.map(id => progressOf(id, current.voters.includes(id))),
    }
  }

  return {
    status,
    get configuration() {
      return configuration()
    },
    get isQuiescent() {
      return [...liveness.nodes().values()].every(({ report }) => report.lag[partition] === undefined)
    },
    entries: (from, to, bytesMax) => readEntries(group, init.cache, { from, to, bytesMax }),
    dropCache() {
      group.recent = []
    },
    // The database has the entry. Its standbys are not known here.
    replicasAt: () => 1,
    propose(payload, before = []) {
      if (!group.isLeading) return { type: 'refused', reason: 'not-leader' }
      if (group.phase === 'transferring') return { type: 'refused', reason: 'transferring' }
      if (group.pendingBytes >= pendingBytesMax) return { type: 'refused', reason: 'overloaded' }
      group.enqueue('command', [...before, payload])
      return { type: 'appended', index: group.proposed.index, term: group.term }
    },
    readIndex(context) {
      if (!group.isLeading || group.phase === 'transferring' || group.reads.length >= readsMax) return false
      group.reads.push(context)
      return true
    },
    transferLeadership(to) {
      const isReady = to !== self && liveness.mayLead(to) && progressOf(to, true).caughtUp
      if (group.phase !== 'serving' || !isReady || !liveness.canCommit(to)) return false
      group.transfer(to)
      return true
    },
  }
}

/** Returns only entries that the cache has, and never ends within a run of removed entries. */
function readEntries(
  { cached, recent }: LogGroup,
  cache: LogReader,
  { from, to, bytesMax }: { readonly from: number; readonly to: number; readonly bytesMax: number },
): readonly Entry[] {
  const through = Math.min(to, cached.index)
  if (from > through) return []
  const firstRecent = recent[0]?.index ?? Number.POSITIVE_INFINITY
  const entries =
    from >= firstRecent
      ? bounded(recent.slice(from - firstRecent, through - firstRecent + 1), bytesMax)
      : [...cache.entries(from, through, bytesMax)]
  for (let last = entries.at(-1); last !== undefined && last.index < through; last = entries.at(-1)) {
    if (isKnownHash(last.hash)) break
    entries.push(...cache.entries(last.index + 1, last.index + 1, bytesMax))
  }
  return entries
}

/** Keeps at least one entry. */
function bounded(entries: Entry[], bytesMax: number): Entry[] {
  let bytes = 0
  const over = entries.findIndex(entry => {
    bytes += entryBytes(entry)
    return bytes > bytesMax
  })
  return over === -1 ? entries : entries.slice(0, Math.max(1, over))
}
