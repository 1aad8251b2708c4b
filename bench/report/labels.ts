// The labels of rows that ratios and the README's table refer to.

export const labels = {
  oneNode: 'glyn-node, one node',
  threeNodes: 'glyn-node, three nodes',
  oneNodeClient: 'glyn-node, one node, through `connect`',
  threeNodesClient: 'glyn-node, three nodes, through `connect`',
  emmett: 'Emmett on PostgreSQL',
  restate: 'Restate, one node',
  nats: 'NATS JetStream, one node',
  natsCluster: 'NATS JetStream, three nodes',
  onPostgres: 'HTTP, one node on a shared store in PostgreSQL',
  meshClient: 'libp2p client, three nodes, no read model',
  inProcess: 'in-process (no network), one node, no read model',
  rawLimit: 'SQLite alone: the same rows in group commits',
  exampleCommands: "commands, with the example's two queries",
  commandsOnly: 'commands, without queries',
  queryReads: 'reads of one balance from a query',
  bareHttp: 'a bare `node:http` server that stores nothing',
  withToken: 'commands with an access token',
  withJwts: 'commands of 1,000 users with JWTs',
  killed: 'is killed (SIGKILL)',
  frozen: 'freezes (SIGSTOP)',
} as const
