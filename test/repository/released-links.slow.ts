// Users keep links to the manual of a release, in bookmarks, alert rules and AGENTS.md. Its pages and anchors must therefore stay.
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

for (const [release, commit] of [...releases].slice([...releases.keys()].indexOf('0.6.0'))) {
  const skip = !hasRelease(release) && 'this clone lacks its commit'
  t.test(`every page and anchor of the manual of ${release} still exists`, { skip }, async t => {
    const links = git('ls-tree', '-r', '--name-only', commit)
      .split('\n')
      .filter(isUserPage)
      .flatMap(page => anchorsIn(git('show', `${commit}:${page}`)).map(anchor => `${page}#${anchor}`))
    t.ok(links.includes('docs/build/queries.md#global-order'))
    t.strictSame(links.filter(isBroken), [], 'keep each anchor on its page, as <a id="anchor"></a>')
  })
}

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
