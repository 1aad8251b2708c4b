// `init` writes an AGENTS.md whose links lead into the installed package.

import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import t from 'tap'
import { anchorsOf } from '../../support/anchors.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { needsJunctions, withSlashes } from '../../support/platforms.ts'
import { root } from '../../support/snippets.ts'

const { files } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { files: string[] }
const isPacked = (path: string): boolean =>
  path === 'README.md' || (!files.includes(`!${path}`) && files.some(entry => path.startsWith(`${entry}/`)))

for (const project of ['.', 'apps/bank']) {
  t.test(
    `init ${project} writes at most 8 KB, with links to files of the package`,
    needsJunctions(),
    async t => {
      const cwd = await createFolder(t)
      const installed = join(cwd, 'node_modules', 'glyn-node')
      mkdirSync(join(cwd, 'node_modules'))
      symlinkSync(root, installed, 'junction')
      const inPackage = (path: string): string => withSlashes(relative(installed, path))
      const { code, out } = await runCli(cwd, ['init', project, '--json'])
      t.equal(code, 0)
      t.ok(JSON.parse(out).files.includes(join(project, 'AGENTS.md')))
      const guide = readFileSync(join(cwd, project, 'AGENTS.md'), 'utf8')
      t.ok(Buffer.byteLength(guide) <= 8_000, `${Buffer.byteLength(guide)} bytes`)
      const links = [...guide.matchAll(/\]\(([^)#]+)(?:#([^)]+))?\)/g)].map(([, link = '', anchor]) => ({
        path: join(cwd, project, link),
        anchor,
      }))
      t.ok(links.length > 20)
      t.strictSame(
        links.filter(({ path }) => !existsSync(path) || !isPacked(inPackage(path))),
        [],
      )
      for (const { path, anchor } of links)
        if (anchor !== undefined) t.ok(anchorsOf(inPackage(path)).includes(anchor), anchor)
    },
  )
}

t.test('init keeps an existing AGENTS.md, and still writes the config folder', async t => {
  const cwd = await createFolder(t)
  writeFileSync(join(cwd, 'AGENTS.md'), 'Our own rules.\n')
  const { code, out } = await runCli(cwd, ['init'])
  t.equal(code, 0)
  t.notMatch(out, 'AGENTS.md')
  t.equal(readFileSync(join(cwd, 'AGENTS.md'), 'utf8'), 'Our own rules.\n')
  t.ok(existsSync(join(cwd, 'config', 'glyn.yaml')))
})
