// The links into the manual that messages, alerts and examples print.
import { existsSync, globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { anchorsIn, anchorsOf } from '../support/anchors.ts'
import { checkout } from '../support/test-files.ts'

function isBroken(link: string): boolean {
  const [page = '', anchor] = link.split('#')
  return !existsSync(join(checkout, page)) || (anchor !== undefined && !anchorsOf(page).includes(anchor))
}

t.test('the pages and anchors that messages, alerts and examples name exist', async t => {
  const patterns = ['{src,config,examples}/**/*.{ts,tsx,yaml}', 'deploy/*.*']
  const links = globSync(patterns, { cwd: checkout, exclude: ['**/node_modules'] }).flatMap(
    file => readFileSync(join(checkout, file), 'utf8').match(/\bdocs\/[\w/-]+\.md(#[\w-]+)?/g) ?? [],
  )
  t.ok(links.length > 50)
  t.strictSame([...new Set(links)].filter(isBroken), [])
})

t.test('the pages and anchors that AGENTS.md names exist', async t => {
  const guide = readFileSync(join(checkout, 'src/cli/init/agents-guide.ts'), 'utf8')
  const links = [...guide.matchAll(/\bpage\('[^']+', '([^']+)'/g)].map(([, link]) => `docs/${link}`)
  t.ok(links.length > 10)
  t.strictSame(links.filter(isBroken), [])
})

t.test('a repeated heading gets a number', async t => {
  t.strictSame(anchorsIn('# A\n\n## B\n\n## A\n'), ['a', 'b', 'a-1'])
})
