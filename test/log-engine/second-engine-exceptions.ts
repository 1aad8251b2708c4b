// The tests that do not run on the log engine, by reason. Paths are relative to `test`.

/** Whole files or folders. */
export const excludedFiles: Readonly<Record<string, readonly string[]>> = {
  'They test Raft itself: its quorum, its copies and its stale disks. test/log-engine has their counterparts.':
    [
      'replication/',
      'cluster/moves/bulk-copy',
      'cluster/placement/choose-placement',
      'cluster/fitness/damaged-leader',
      'cluster/lost-majority',
      'cluster/moves/moving',
    ],
  'They test forming, joining, replacing and removing over the mesh. Here the database does that (membership.long.ts).':
    [
      'node/forming',
      'cluster/joining/joining',
      'cluster/members/other-clusters',
      'cluster/decommission/removing',
      'cluster/decommission/replace-members',
    ],
  'They test `recover`, which is refused, because one node suffices.': ['features/recovery/'],
  'They test --keep-local, which is refused, because every full node caches everything.': [
    'features/archive/archive-repair',
    'features/archive/keep-local',
    'cli/cluster/full-copy-warning',
  ],
}

/** Single tests: the file without its ending, and the beginning of the test's name. */
export const excludedTests: Readonly<Record<string, readonly (readonly [file: string, name: string])[]>> = {
  'They need a node without a replica of some partition, or count the replicas. Here every full node has all.':
    [
      ['cli/cluster/cluster-flags', '--zone keeps the voters'],
      ['cli/cluster/cluster-flags', '--replace-after sets when'],
      ['cli/cluster/cluster-flags', '--replicas limits'],
      ['cluster/decommission/leaving', 'a leave reports the unreachable node'],
      ['cluster/decommission/leaving', 'a leaving node reports how many copies'],
      ['features/placed-queries/placing', 'a leaving node keeps its copy'],
      ['features/process-instances/instances', 'pages hold each instance once'],
      ['features/queries/remote-token', 'a node asks the leader when a token is ahead'],
      ['parity/five-defects', 'defect 3'],
      ['pubsub/feed-on-cluster', 'with five nodes and three replicas'],
      ['readers/process/activation', 'an input for an instance whose leader holds'],
      ['readers/process/events-beat-timers', 'a partition without a leader'],
      ['readers/process/order-waits', 'a wait for a leader with another version'],
      ['readers/process/order-waits', 'after a minute without a partition'],
      ['readers/process/order-waits', 'a process manager of one named group'],
    ],
  'They expect that nothing commits without a majority, or without the mesh. Here one node and the database suffice.':
    [
      ['features/backup/restore-points', 'no restore point is made without a leader'],
      ['features/ordering/event-order', 'a node that has the order in its log'],
      ['features/queries/building', 'a new read model is complete only when'],
      ['features/queries/building', 'a ready node with the role query'],
      ['node/unloaded-files', 'if all nodes have the same broken file'],
      ['parity/five-defects', 'defect 1'],
      ['readers/workflow/personal', 'forget and its status answer in time'],
    ],
  'They expect a removed node to be refused, or to keep its name. Here it returns with a new identity.': [
    ['cluster/decommission/leaving', 'replicas move away before the node leaves'],
    ['cluster/decommission/leaving', 'a node that crashes while leaving'],
    ['features/placed-queries/placing', 'a lost copy is reported and rebuilt'],
  ],
  'They expect a node to learn of its cluster over the mesh. Here it reads the members and the level from the database.':
    [
      ['cluster/reports/contacts', 'a node that restarts before it has received the log'],
      ['cluster/reports/isolation-warning', 'a node whose known members were all replaced'],
      ['cluster/versions/level', 'the level rises after the last member is upgraded'],
    ],
  'They put keys on the disks of members, or expect a majority to hold them. Here the key database does.': [
    ['features/archive/key-copies', 'completeUntil waits for keys that only other members have'],
    ['features/erasure/durable-keys', 'an event is neither stored nor acknowledged while only the leader'],
    ['features/erasure/durable-keys', 'a command for a subject that other nodes have forgotten'],
    ['features/erasure/read-models', 'rows whose key was declared lost'],
  ],
  'They need an erasure to overtake a short verification. Here it first waits for the key database.': [
    ['features/queries/verify', 'a rebuild, an erasure and a stop each end a verification'],
  ],
  'They send a command right after a stall of 10 s, or count the stalls. Here a stall also costs the node its leaderships.':
    [
      ['node/endless-loops', 'a react that always loops gets a backoff'],
      ['node/endless-loops', 'a command that loops for every id gets a backoff'],
    ],
  'They use `recover`.': [
    ['features/subscriptions/history-forks', 'a recovery stops the readers'],
    ['features/subscriptions/history-forks', 'entries that a survivor never saw committed'],
    ['readers/handler/idempotency-uuid', 'a handler keeps its UUID after a rename, a recovery'],
    ['readers/handler/idempotency-uuid', 'an activity keeps its UUID after a rename, a recovery'],
  ],
  'They look for checkpoints on the disks of the voters. Here the database has them (commit.test.ts).': [
    ['readers/reactions/checkpoint-notes', 'a new leader does not repeat finished work'],
  ],
}
