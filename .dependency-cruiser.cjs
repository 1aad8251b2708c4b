// The import rules of docs/contributing/architecture.md. A folder may import the folders of earlier layers, and never one of its own or a later layer.
const layers = [
  ['core'],
  ['time', 'raft'],
  ['machine'],
  ['threads'],
  ['store', 'plugin'],
  ['mesh'],
  ['platform', 'replication', 'registry'],
  ['cluster'],
  ['aggregates', 'log-engine'],
  ['pubsub'],
  ['readers'],
  ['api'],
  ['client', 'server'],
  ['features'],
  ['options'],
  ['diagnosis'],
  ['node', 'offline'],
  ['cli', 'testing'],
]

/** These folders may import less than their layer allows. The server and the CLI reach a node only through its API. */
const narrowed = {
  server: ['core', 'time', 'machine', 'platform', 'api'],
  cli: [
    'core',
    'time',
    'machine',
    'plugin',
    'mesh',
    'platform',
    'api',
    'client',
    'server',
    'features',
    'options',
    'diagnosis',
    'node',
    'offline',
  ],
}

const directions = layers.flatMap((layer, index) =>
  layer.map(folder => ({
    name: `${folder}-imports-only-what-lies-below`,
    severity: 'error',
    from: { path: `^src/${folder}/` },
    to: {
      path: '^src/',
      pathNot: `^src/(${[folder, ...(narrowed[folder] ?? layers.slice(0, index).flat())].join('|')})/`,
    },
  })),
)

module.exports = {
  forbidden: [
    ...directions,
    {
      name: 'pure-folders-import-no-package',
      severity: 'error',
      from: { path: '^src/(core|raft)/' },
      to: {
        dependencyTypes: ['npm', 'npm-dev', 'npm-optional', 'core', 'unknown'],
        // The first has only types, since a schema of any library is an argument. The second is one pure function.
        pathNot: '(^|/)node_modules/(@standard-schema/spec|fastest-levenshtein)/',
      },
    },
    {
      name: 'adapters-are-private',
      severity: 'error',
      from: {
        path: '^src/([^/]+)/',
        pathNot: '^src/(platform|client|features|diagnosis|node|offline|testing|log-engine/postgres)/',
      },
      to: { path: '^src/([^/]+)/(memory|sqlite|postgres|libp2p)/', pathNot: '^src/$1/' },
    },
    {
      name: 'features-have-one-entry-point',
      severity: 'error',
      // The CLI and the library's entry import single files, because they must load as little as possible.
      from: { path: '^src/(features/[^/]+|[^/]+)/', pathNot: '^src/cli/' },
      to: { path: '^src/features/[^/]+/', pathNot: ['^src/$1/', '^src/features/[^/]+/index\\.ts$'] },
    },
    {
      name: 'features-use-member-calls',
      severity: 'error',
      from: { path: '^src/(features|diagnosis|offline)/' },
      to: { path: '^src/mesh/(rpc|create-rpc|detours)\\.ts$' },
    },
    {
      name: 'threads-of-queries-know-no-host',
      severity: 'error',
      from: { path: '^src/readers/query/thread/' },
      to: { path: '^src/readers/query/(host/|query-host)' },
    },
    {
      name: 'reaction-engine-knows-no-reader',
      severity: 'error',
      from: { path: '^src/readers/reactions/' },
      to: { path: '^src/readers/(reaction-host|handler|activity|process|consumer|query)/' },
    },
    {
      name: 'readers-know-no-log-engine',
      severity: 'error',
      from: { path: '^src/(pubsub|readers|api|client)/' },
      to: { path: '^src/log-engine/' },
    },
    { name: 'no-cycles', severity: 'error', from: {}, to: { circular: true } },
    { name: 'no-unresolvable', severity: 'error', from: {}, to: { couldNotResolve: true } },
    {
      name: 'no-orphans',
      severity: 'error',
      from: { orphan: true, pathNot: ['^src/index\\.ts$', '\\.d\\.ts$'] },
      to: {},
    },
    {
      name: 'no-undeclared-package',
      severity: 'error',
      from: { path: '^(src|bin)/' },
      // A package in `peerDependenciesMeta` also gets the type `npm-no-pkg`.
      to: { dependencyTypes: ['npm-no-pkg', 'npm-unknown'], dependencyTypesNot: ['npm-peer'] },
    },
    {
      name: 'no-dev-dependency-in-source',
      severity: 'error',
      from: { path: '^src/' },
      to: { dependencyTypes: ['npm-dev'], dependencyTypesNot: ['type-only', 'npm-peer'] },
    },
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    // It runs in browsers: whatever is not for them does not build.
    exclude: { path: '^src/page/' },
    parser: 'swc',
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'node', 'default', 'types'],
    },
  },
}
