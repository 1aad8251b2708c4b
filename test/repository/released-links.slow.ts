// Users keep the logs, alert rules and AGENTS.md of a release. Its pages, and the anchors that those name, must therefore stay.
// test/package/doc-pointers.system.ts covers the releases before 0.6.0, whose manual had no folders.
import { execFileSync } from 'node:child_process'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { hasRelease, releases } from '../released/check-out.ts'
import { anchorsIn, anchorsOf } from '../support/anchors.ts'
import { checkout } from '../support/test-files.ts'

const git = (...args: string[]): string => execFileSync('git', args, { cwd: checkout, encoding: 'utf8' })
const isUserPage = (path: string): boolean =>
  /^(docs\/(?!contributing\/|api\/).+|(examples\/(.+\/)?|proto\/)?README)\.md$/.test(path)

function isBroken(link: string): boolean {
  const [page = '', anchor] = link.split('#')
  return !existsSync(join(checkout, page)) || (anchor !== undefined && !anchorsOf(page).includes(anchor))
}

/** Returns the links with an anchor that a release prints, or writes into a user's files. */
function namedLinks(commit: string): string[] {
  const lines = git('grep', '-hIF', '.md#', commit, '--', 'src', 'bin', 'config', 'deploy', ':!*README.md')
    .split('\n')
    .filter(line => !/^\s*\/\//.test(line))
  // The guide for AGENTS.md builds its links with `page(title, path)`.
  const links = lines.join('\n').matchAll(/(?:\bdocs\/|\bpage\('[^']+', ')([\w/-]+\.md#[\w-]+)/g)
  return [...new Set([...links].map(([, link]) => `docs/${link}`))]
}

const withFolders = [...releases].slice([...releases.keys()].indexOf('0.6.0'))
const skip = withFolders.some(([release]) => !hasRelease(release)) && 'this clone lacks a released commit'

t.test('every page of a released manual still exists', { skip }, async t => {
  for (const [release, commit] of withFolders) {
    const pages = git('ls-tree', '-r', '--name-only', commit).split('\n').filter(isUserPage)
    t.ok(pages.includes('docs/build/queries.md'))
    t.strictSame(pages.filter(isBroken), [], release)
  }
})

t.test('the manual keeps exactly the anchors that releases name', { skip }, async t => {
  const named = new Set(withFolders.flatMap(([, commit]) => namedLinks(commit)))
  t.ok(named.has('docs/build/queries.md#global-order'), 'the links of AGENTS.md are found')
  t.ok(named.has('docs/operate/production.md#clocks'), 'the links of alerts are found')
  t.ok(named.has('docs/operate/deploying.md#states-in-between'), 'the links of messages are found')
  t.strictSame([...named].filter(isBroken), [], 'keep each anchor on its page, as <a id="anchor"></a>')

  const kept = globSync(['README.md', 'docs/**/*.md'], { cwd: checkout })
    .filter(isUserPage)
    .flatMap(page =>
      [...readFileSync(join(checkout, page), 'utf8').matchAll(/<a id="([^"]+)"><\/a>/g)].map(
        ([, anchor]) => `${page}#${anchor}`,
      ),
    )
  t.strictSame(
    kept.filter(link => !named.has(link)),
    [],
    'delete the anchors that no release names',
  )
})

t.test('the pages and anchors that messages, alerts and examples name exist', async t => {
  const patterns = ['{src,config,examples}/**/*.{ts,tsx,yaml}', 'deploy/*.*']
  const links = globSync(patterns, { cwd: checkout, exclude: ['**/node_modules'] }).flatMap(
    file => readFileSync(join(checkout, file), 'utf8').match(/\bdocs\/[\w/-]+\.md(#[\w-]+)?/g) ?? [],
  )
  t.ok(links.length > 50)
  t.strictSame([...new Set(links)].filter(isBroken), [])
})

t.test('an explicit anchor counts outside code, and a repeated heading gets a number', async t => {
  const page = '# A\n\n<a id="b"></a><a id="c"></a>`<a id="d"></a>`\n\n```\n<a id="e"></a>\n```\n\n## A\n'
  t.strictSame(anchorsIn(page), ['a', 'a-1', 'b', 'c'])
})

t.test('no page has an anchor twice', async t => {
  const repeated = globSync(['README.md', 'docs/**/*.md'], { cwd: checkout })
    .filter(isUserPage)
    .flatMap(page => anchorsOf(page).map(anchor => `${page}#${anchor}`))
    .filter((link, index, links) => links.indexOf(link) < index)
  t.strictSame(repeated, [])
})
