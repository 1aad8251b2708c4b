// Builds the JavaScript in `dist`; tsc emits the declarations. Node takes longer to resolve and load a thousand modules
// than to run them, so bundling the source with its dependencies halves the CPU time of a start. `dist` is created in
// the project's root, or in the folder passed as an argument.
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { build, type Metafile } from 'esbuild'
import { clientEntryPoint, entryPoints } from '../src/core/entry-points.ts'
import { buildClient } from './build-client.ts'

/** Native code cannot be bundled, and few nodes use PostgreSQL. */
const notBundled = ['better-sqlite3', 'pg']

const outdir = resolve(process.argv[2] ?? join(import.meta.dirname, '..'), 'dist')
process.chdir(join(import.meta.dirname, '..'))
rmSync(outdir, { recursive: true, force: true })
const { metafile } = await build({
  entryPoints: entryPoints.map(name => `src/${name}.ts`),
  outbase: 'src',
  outdir,
  bundle: true,
  // Splitting puts each module in exactly one file, so a plugin that imports `glyn-node` gets the same classes as its
  // node.
  splitting: true,
  chunkNames: 'chunks/[name]-[hash]',
  external: notBundled,
  platform: 'node',
  format: 'esm',
  target: 'node22.18',
  // CommonJS packages need `require` to load Node's built-in modules.
  banner: { js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);" },
  sourcemap: true,
  sourcesContent: false,
  metafile: true,
  logLevel: 'warning',
})
const clientPath = join(outdir, `${clientEntryPoint}.js`)
mkdirSync(dirname(clientPath), { recursive: true })
writeFileSync(clientPath, (await buildClient()).code)
cpSync('src/server/dashboard/dashboard.html', join(outdir, 'server/dashboard/dashboard.html'))
writeFileSync(join(outdir, 'LICENSES.txt'), licencesOf(metafile))

/** Returns the licences of all bundled packages, with each distinct text once. */
function licencesOf({ inputs }: Metafile): string {
  const folders = new Set(
    Object.keys(inputs).flatMap(path => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []),
  )
  const packages = new Map<string, string[]>()
  for (const folder of [...folders].sort()) {
    const manifest = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Manifest
    const text = licenceText(folder, manifest)
    packages.set(text, [...(packages.get(text) ?? []), `${manifest.name} ${manifest.version}`])
  }
  const sections = [...packages].map(([text, names]) => `${names.join('\n')}\n\n${text.trim()}\n`)
  return `The files in this folder contain code of the following packages.\n\n${sections.join(`\n${'-'.repeat(80)}\n\n`)}`
}

interface Manifest {
  readonly name: string
  readonly version: string
  readonly license: string
  readonly author?: string | { readonly name: string }
}

function licenceText(folder: string, { name, license, author }: Manifest): string {
  const files = readdirSync(folder).filter(file => /^(licen[cs]e|notice|copying)/i.test(file))
  if (files.length > 0) return files.map(file => readFileSync(join(folder, file), 'utf8')).join('\n')
  // Some packages name their licence but do not ship its text.
  if (license.includes('Apache-2.0')) return readFileSync('node_modules/@opentelemetry/api/LICENSE', 'utf8')
  if (license !== 'MIT') throw new Error(`${name} has the licence ${license}, and no file with its text`)
  const holder = typeof author === 'object' ? author.name : author
  return readFileSync('LICENSE', 'utf8').replace(/^Copyright.*$/m, `Copyright (c) ${holder}`)
}
