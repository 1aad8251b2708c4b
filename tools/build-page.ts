// Bundles `src/page` into one self-contained dashboard file. The file is committed so that a checkout runs without a
// build. `npm run page` writes it.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'

const root = join(import.meta.dirname, '..')
const target = join(root, 'src/server/dashboard/dashboard.html')

/** Preact is the only package that is bundled into the page. */
const licence = 'node_modules/preact/LICENSE'

export async function buildPage(): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: ['src/page/main.tsx', 'src/page/style.css'],
    absWorkingDir: root,
    outdir: 'page',
    bundle: true,
    minify: true,
    // Short lines keep diffs small.
    lineLimit: 120,
    format: 'esm',
    target: 'es2022',
    legalComments: 'none',
    charset: 'utf8',
    write: false,
    logLevel: 'warning',
  })
  const textOf = (ending: string): string => outputFiles.find(({ path }) => path.endsWith(ending))?.text ?? ''
  const parts = {
    '<style></style>': `<style>${textOf('.css')}</style>`,
    // An unescaped closing tag inside a string would end the script.
    '<script type="module"></script>': `<script type="module">${textOf('.js').replaceAll('</script', '<\\/script')}</script>`,
  }
  let html = readFileSync(join(root, 'src/page/index.html'), 'utf8')
  for (const [placeholder, text] of Object.entries(parts)) html = html.replace(placeholder, () => text)
  return `${html}<!--\nThis file contains Preact.\n\n${readFileSync(join(root, licence), 'utf8').trim()}\n-->\n`
}

if (import.meta.main) writeFileSync(target, await buildPage())
