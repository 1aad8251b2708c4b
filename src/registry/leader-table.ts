// The known leader of each partition, from the local Raft groups and from what peers report. An entry is only a hint,
// and carries its term.

export interface KnownLeader {
  /** The leader's peer id, or null if no leader is known. */
  readonly leader: string | null
  readonly term: number
}

export interface LeaderTableInit {
  /** The view of the local Raft group, or undefined if this node has no replica of the partition. */
  readonly fromConsensus: (partition: number) => KnownLeader | undefined
}

export interface LeaderTable {
  leaderOf(partition: number): KnownLeader
  /** Records a hint from a peer or a DHT record. Hints with an older term are ignored. */
  learn(partition: number, known: KnownLeader): void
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
  const listeners: ((partition: number) => void)[] = []
  let revision = 0
  const notify = (partition: number): void => {
    revision += 1
    for (const listener of listeners) listener(partition)
  }

  return {
    leaderOf(partition) {
      const here = init.fromConsensus(partition)
      const there = learned.get(partition)
      if (here === undefined) return there ?? { leader: null, term: 0 }
      if (there !== undefined && there.leader !== null && (here.leader === null || there.term > here.term))
        return there
      return here
    },
    learn(partition, known) {
      const before = learned.get(partition)
      if (before !== undefined && before.term > known.term) return
      if (before?.term === known.term && (known.leader === null || before.leader === known.leader)) return
      learned.set(partition, known)
      notify(partition)
    },
    forget(partition, leader) {
      const known = learned.get(partition)
      if (known?.leader !== leader) return
      learned.set(partition, { leader: null, term: known.term })
      revision += 1
    },
    changed: notify,
    onChange: listener => listeners.push(listener),
    revision: () => revision,
  }
}
