// The labels of rows that ratios and the README's table refer to.

export const labels = {
  oneNode: 'glyn-node, one node',
  onePartition: 'glyn-node, three nodes, one partition',
  onePartitionClient: 'glyn-node, three nodes, one partition, through `connect`',
  threeNodes: 'glyn-node, three nodes, 32 partitions',
  oneNodeClient: 'glyn-node, one node, through `connect`',
  threeNodesClient: 'glyn-node, three nodes, 32 partitions, through `connect`',
  threeNodesGroup: 'glyn-node, three nodes, one group, through `connect`',
  emmett: 'Emmett on PostgreSQL',
  restate: 'Restate, one node',
  nats: 'NATS JetStream, one node',
  natsCluster: 'NATS JetStream, three nodes',
  inProcess: 'in-process (no network), one node, no read model',
  rawLimit: 'SQLite alone: the same rows in group commits',
  exampleCommands: "commands, with the example's two queries",
  commandsOnly: 'commands, without queries',
  queryReads: 'reads of one balance from a query',
  bareHttp: 'a bare `node:http` server that stores nothing',
  killed: 'is killed (SIGKILL)',
  frozen: 'freezes (SIGSTOP)',
  undisturbed: 'keeps running, for comparison',
} as const
