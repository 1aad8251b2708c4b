// Keeps the code that every plugin thread loads in a few chunks. Node.js spends far longer on a file than on the code in it.
// esbuild puts two modules in one chunk only if exactly the same entries reach them, and each target of `import()` is an
// entry. So an entry that reaches any of this code gets an import of all of it.
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type BuildOptions, build, type ImportKind, type Plugin } from 'esbuild'

/** These modules and their imports must load no large package, and must have no side effects. */
const roots = ['src/index.ts', 'src/plugin/inside-thread.ts']

/** These entries need little of that code, and the rest would cost them time and memory. */
const smallEntries = new Set(
  [
    'cli/main',
    'threads/guarded-entry',
    'threads/watchdog-thread',
    'plugin/type-stripper-thread',
    'readers/query/sql/sql-child',
    'readers/query/sql/sql-memory',
    'store/sqlite/checkpoint-thread',
    'store/sqlite/lock-keeper-process',
  ].map(name => `src/${name}.ts`),
)

/** `options` describes the build that the plugin is for. */
export async function mergeChunks(
  options: BuildOptions & { absWorkingDir: string; entryPoints: string[] },
): Promise<Plugin> {
  const { inputs } = (await build({ ...options, sourcemap: false, write: false, metafile: true })).metafile
  const absolute = (file: string): string => join(options.absWorkingDir, file)
  const importsOf = (file: string, kind: ImportKind): readonly string[] =>
    (inputs[file]?.imports ?? []).filter(one => one.kind === kind && !one.external).map(({ path }) => path)

  function reachedFrom(files: readonly string[]): ReadonlySet<string> {
    const reached = new Set(files)
    for (const file of reached) for (const next of importsOf(file, 'import-statement')) reached.add(next)
    return reached
  }

  const merged = reachedFrom(roots)
  const unchanged = reachedFrom([...roots, ...smallEntries])
  const lazyEntries = Object.keys(inputs).flatMap(file => importsOf(file, 'dynamic-import'))
  const extended = new Set(
    [...options.entryPoints, ...lazyEntries]
      .filter(entry => !unchanged.has(entry) && [...reachedFrom([entry])].some(file => merged.has(file)))
      .map(absolute),
  )
  // At the end of a file, the imports move no position of the source map.
  const imports = roots.map(file => `\nimport ${JSON.stringify(absolute(file))}`).join('')
  return {
    name: 'merge-chunks',
    setup: ({ onLoad }) =>
      onLoad({ filter: /\.ts$/ }, async ({ path }) =>
        extended.has(path) ? { contents: (await readFile(path, 'utf8')) + imports, loader: 'ts' } : undefined,
      ),
  }
}
