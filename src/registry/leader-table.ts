// The known leader of each partition, from the local Raft groups, from what peers report, and from the registry's
// records. An entry is only a hint, and carries its term.

export interface KnownLeader {
  /** The leader's peer id, or null if no leader is known. */
  readonly leader: string | null
  readonly term: number
}

export interface RecordedLeader extends KnownLeader {
  readonly leader: string
  /** Asked at each use, because the signer may have left the cluster, or this node may not have known it yet. */
  isTrusted(): boolean
}

export interface LeaderTableInit {
  /** The view of the local Raft group, or undefined if this node has no replica of the partition. */
  readonly fromConsensus: (partition: number) => KnownLeader | undefined
}

export interface LeaderTable {
  leaderOf(partition: number): KnownLeader
  /**
   * Records a hint from a peer, such as a redirect. It is ignored if a peer has reported a later term, but it overrides
   * a record of any term.
   */
  learn(partition: number, known: KnownLeader): void
  /** Takes the registry's newest record. It counts only without a local replica, and if no peer has reported as much. */
  learnRecord(partition: number, record: RecordedLeader): void
  /** Discards the hint for this leader, because it did not answer as the leader. */
  forget(partition: number, leader: string): void
  /** Call this when the local Raft group's view has changed. */
  changed(partition: number): void
  onChange(listener: (partition: number) => void): void
  /** Increases whenever a leader may have changed or become unknown. */
  revision(): number
}

export function createLeaderTable(init: LeaderTableInit): LeaderTable {
  const learned = new Map<number, KnownLeader>()
  /** Kept apart from `learned`, so that the term of a record never makes the table ignore a redirect. */
  const recorded = new Map<number, RecordedLeader>()
  const listeners: ((partition: number) => void)[] = []
  let revision = 0
  const notify = (partition: number): void => {
    revision += 1
    for (const listener of listeners) listener(partition)
  }

  function withoutReplica(partition: number): KnownLeader {
    const there = learned.get(partition) ?? { leader: null, term: 0 }
    const record = recorded.get(partition)
    if (record === undefined) return there
    const addsNothing = there.leader === null ? record.term < there.term : record.term <= there.term
    return addsNothing || !record.isTrusted() ? there : { leader: record.leader, term: record.term }
  }

  const table: LeaderTable = {
    leaderOf(partition) {
      const here = init.fromConsensus(partition)
      if (here === undefined) return withoutReplica(partition)
      const there = learned.get(partition)
      if (there !== undefined && there.leader !== null && (here.leader === null || there.term > here.term))
        return there
      return here
    },
    learn(partition, known) {
      const before = learned.get(partition)
      if (before !== undefined && before.term > known.term) return
      if (before?.term === known.term && known.leader === null) return
      const hadRecord = known.leader !== null && recorded.delete(partition)
      if (before?.term === known.term && before.leader === known.leader && !hadRecord) return
      learned.set(partition, known)
      notify(partition)
    },
    learnRecord(partition, record) {
      const before = table.leaderOf(partition)
      recorded.set(partition, record)
      const after = table.leaderOf(partition)
      if (after.leader !== before.leader || after.term !== before.term) notify(partition)
    },
    forget(partition, leader) {
      const known = learned.get(partition)
      const wasInUse = withoutReplica(partition).leader === leader
      if (recorded.get(partition)?.leader === leader) recorded.delete(partition)
      if (!wasInUse && known?.leader !== leader) return
      // A hint that the record had superseded must not come back.
      learned.set(partition, { leader: null, term: known?.term ?? 0 })
      revision += 1
    },
    changed: notify,
    onChange: listener => listeners.push(listener),
    revision: () => revision,
  }
  return table
}
