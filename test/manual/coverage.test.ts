// Every page with an example is followed by a test of this folder, or README.md of this folder says why it is not.

import { globSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import t from 'tap'
import { readDocument } from '../support/anchors.ts'
import { withSlashes } from '../support/platforms.ts'
import { checkout } from '../support/test-files.ts'
import { blocksOf } from './support/page.ts'

const read = (path: string): string => readFileSync(join(checkout, path), 'utf8')
const find = (...patterns: string[]): string[] =>
  globSync(patterns, { cwd: checkout }).map(withSlashes).sort()

/** The pages for contributors show parts of the source, which are not examples. The API reference is generated. */
const internals = /^docs\/(contributing|api)\//
const pages = find('README.md', 'docs/**/*.md', 'examples/**/README.md', 'proto/README.md').filter(
  page =>
    !internals.test(page) && blocksOf(page).some(({ language }) => /^(sh|console|ts|js)$/.test(language)),
)
const tests = find('test/manual/*.{system,edge}.ts', 'test/manual/support/*.ts').map(read).join('\n')
const isFollowed = (page: string): boolean => tests.includes(`'${page}'`) || tests.includes(`'${page}#`)

const exceptions = [...read('test/manual/README.md').matchAll(/^\| `(\S+\.md)` \| (.+?) \| (.+?) \|/gm)].map(
  ([, page = '', sections = '']) => ({ page, sections }),
)
const isExcepted = (page: string): boolean =>
  exceptions.some(row => row.page === page && row.sections === 'all')

t.test('each page with an example is either followed or listed', async t => {
  t.ok(pages.includes('README.md') && pages.includes('docs/start/tutorial.md'))
  t.strictSame(
    pages.filter(page => !isFollowed(page) && !isExcepted(page)),
    [],
    'follow these pages in a test, or add them to the table of test/manual/README.md',
  )
  t.strictSame(
    pages.filter(page => isFollowed(page) && isExcepted(page)),
    [],
    'a test follows these pages, so their rows must name sections',
  )
})

t.test('the tutorial has at most ten pages and 12,000 words, and all its examples run', async t => {
  const links = readDocument('docs/README.md#tutorial').matchAll(/\]\((.+?)\)/g)
  const path = [...links].map(([, page]) => `docs/${page}`)
  const text = path.map(read).join('\n')
  const words = text.split(/\s+/).length
  t.ok(path.length > 2 && path.length <= 10 && words <= 12_000, `${path.length} pages have ${words} words`)
  t.notMatch(text, /define(Handler|Activity|Process)/, 'a workflow is its only reaction')
  t.strictSame(
    path.slice(1).filter((page, index) => !read(path[index] ?? '').includes(`](${basename(page)})`)),
    [],
    'each page links to the next',
  )
  t.strictSame(
    path.filter(page => !isFollowed(page) || exceptions.some(row => row.page === page)),
    [],
  )
})

t.test('the table names only pages and sections that have an example', async t => {
  for (const { page, sections } of exceptions) {
    t.ok(pages.includes(page), page)
    if (sections !== 'all')
      t.doesNotThrow(() => blocksOf(page, ...sections.split('; ')), `${page}: ${sections}`)
  }
})
