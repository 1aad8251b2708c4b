// Lists the modules that are loaded by path: the executable, the library, and the code of threads and child processes.
// A checkout runs them from `src`. The build bundles each to the same path in `dist` and puts shared code in
// `dist/chunks`. This module always ends up in a chunk, so it is one folder deep in both layouts.

/** The paths are relative to `src` and have no extension. */
export const entryPoints = [
  'cli/main',
  'index',
  'testing/index',
  'zod',
  'threads/guarded-entry',
  'threads/watchdog-thread',
  'plugin/type-stripper-thread',
  'readers/query/thread/query-worker',
  'readers/query/sql/sql-child',
  'readers/query/sql/sql-memory',
  'readers/query/slow-answers/answer-process',
  'readers/handler/handler-worker',
  'features/archive/locations/folder-thread',
  'features/queries/log-reader',
  'features/routes/route-worker',
  'features/seeding/snapshot-thread',
  'offline/history-sql/history-sql-child',
  'store/sqlite/checkpoint-thread',
  'store/sqlite/lock-keeper-process',
  'store/sqlite/prefetch-thread',
  'store/sqlite/shared/shared-file-thread',
  'store/sqlite/sqlite-key-thread',
  'store/sqlite/sqlite-writer-thread',
] as const

/** `glyn-node/client` has a build of its own, for browsers. */
export const clientEntryPoint = 'client/fetch/index'
/** So has `glyn-node/react`. */
export const reactEntryPoint = 'client/react/index'

/**
 * Resolves a path relative to `src` or `dist`. Other modules cannot use `import.meta.url` for this, because bundling
 * moves them.
 */
export const ownFileUrl = (path: string): URL => new URL(`../${path}`, import.meta.url)

export const entryPointUrl = (name: (typeof entryPoints)[number] | typeof clientEntryPoint): URL =>
  ownFileUrl(`${name}${import.meta.url.endsWith('.ts') ? '.ts' : '.js'}`)

const chunks = ownFileUrl('chunks/').href

/** For a resolve hook. The chunks of our bundle import each other a thousand times, and Node would check the disk each time. */
export const resolveOwnChunk = (specifier: string, parent: string | undefined) =>
  specifier.startsWith('./chunk-') && parent?.startsWith(chunks)
    ? { url: chunks + specifier.slice('./'.length), format: 'module', shortCircuit: true }
    : undefined
