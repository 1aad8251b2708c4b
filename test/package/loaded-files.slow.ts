// Each query and each handler loads its code again on its own thread, and pays for every file and every look-up on the disk.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import t from 'tap'
import { buildDist } from '../../tools/build.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.setTimeout(120_000)

const folder = t.testdir()
await buildDist(folder)

/** Returns our files and the packages that these entries import statically. */
async function loadedBy(entries: readonly string[]) {
  const { metafile } = await build({
    stdin: {
      contents: entries.map(name => `import './${name}.js'`).join('\n'),
      resolveDir: join(folder, 'dist'),
    },
    bundle: true,
    packages: 'external',
    format: 'esm',
    write: false,
    metafile: true,
    plugins: [
      {
        name: 'static-imports',
        setup: ({ onResolve }) =>
          onResolve({ filter: /^\./ }, ({ kind }) =>
            kind === 'dynamic-import' ? { external: true } : undefined,
          ),
      },
    ],
  })
  const packages = Object.values(metafile.inputs)
    .flatMap(({ imports }) => imports)
    .filter(
      ({ external, kind, path }) => external && kind === 'import-statement' && /^(?!node:)[@\w]/.test(path),
    )
  return {
    files: Object.keys(metafile.inputs).length - 1,
    packages: new Set(packages.map(({ path }) => path)),
  }
}

for (const [thread, filesMax, entries] of [
  ['a query', 60, ['index', 'readers/query/thread/query-worker', 'features/queries/log-reader']],
  ['a handler', 30, ['index', 'readers/handler/handler-worker']],
  ['the watchdog', 15, ['threads/watchdog-thread']],
] as const)
  t.test(`the thread of ${thread} loads at most ${filesMax} of our files`, async t => {
    const { files } = await loadedBy(['threads/guarded-entry', ...entries])
    t.ok(files <= filesMax, `${files} files`)
  })

t.test('the merged chunks import no large package', async t => {
  const { packages } = await loadedBy(['index', 'readers/handler/handler-worker'])
  t.strictSame([...packages], ['fastest-levenshtein'])
})

t.test('the files of zod find each other without the disk, and none is loaded twice', async t => {
  const script = `
    import { registerHooks } from 'node:module'
    const { installPluginResolution } = await import(process.argv[1])
    let lookUps = 0
    registerHooks({ resolve: (...[name, context, next]) => (lookUps += 1, next(name, context)) })
    installPluginResolution()
    const { z } = await import('zod')
    const { $ZodString } = await import('zod/v4/core')
    console.log(JSON.stringify({ lookUps, isSame: z.core.$ZodString === $ZodString }))`
  const hook = pathToFileURL(join(import.meta.dirname, '../../src/plugin/resolve-hook.ts')).href
  const program = withoutTapHooks(process.execPath, ['--input-type=module', '--eval', script, hook])
  const output = execFileSync(...program, { cwd: import.meta.dirname, encoding: 'utf8' })
  t.strictSame(JSON.parse(output), { lookUps: 2, isSame: true })
})
