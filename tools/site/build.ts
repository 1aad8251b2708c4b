// `npm run site`: builds the manual as a static site in tools/site/dist. See README.md in this folder.
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { collectPages } from './collect-pages.ts'
import { httpReference } from './http-reference.ts'
import { llmsFiles } from './llms.ts'

const site = import.meta.dirname
const checkout = join(site, '..', '..')
const pagesFolder = join(site, '.pages')

const { values: flags } = parseArgs({
  options: { base: { type: 'string', default: '/' }, serve: { type: 'boolean', default: false } },
})
if (!/^\/([\w.-]+\/)*$/.test(flags.base))
  throw new Error(
    `--base must be a path that starts and ends with a slash, such as /manual/, not ${flags.base}.`,
  )

installDependencies()
npm(checkout, 'run', '--silent', 'docs')

const http = httpReference()
const { pages, images } = collectPages(checkout, http.pages)
rmSync(pagesFolder, { recursive: true, force: true })
for (const [path, text] of pages) write(join(pagesFolder, path), text)
for (const [path, source] of images) cpSync(source, join(pagesFolder, path))
// VitePress copies `public` into the site unchanged.
const served = join(pagesFolder, 'public')
write(join(served, 'openapi.json'), http.document)
for (const [path, text] of llmsFiles(pages, flags.base)) write(join(served, path), text)
cpSync(join(site, 'favicon.svg'), join(served, 'favicon.svg'))
// Mermaid is already bundled. Bundling it again would double the time of the build.
cpSync(join(site, 'node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js'), join(served, 'mermaid.js'))

const vitepress = await import('vitepress')
await vitepress.build(site, { base: flags.base })
process.stdout.write(`The site has ${pages.size} pages, and is in ${join(site, 'dist')}.\n`)
if (flags.serve) await vitepress.serve({ root: site, base: flags.base })

/** Runs `npm ci` in this folder, unless the current lock file is already installed. */
function installDependencies(): void {
  const lock = readFileSync(join(site, 'package-lock.json'), 'utf8')
  const installed = join(site, 'node_modules', '.installed-lock.json')
  if (existsSync(installed) && readFileSync(installed, 'utf8') === lock) return
  npm(site, 'ci', '--include=dev', '--prefer-offline', '--no-audit', '--no-fund')
  writeFileSync(installed, lock)
}

function npm(folder: string, ...args: string[]): void {
  execFileSync('npm', ['--prefix', folder, ...args], { cwd: folder, stdio: 'inherit' })
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}
