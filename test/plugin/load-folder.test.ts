import { hash } from 'node:crypto'
import { join } from 'node:path'
import t from 'tap'
import { needsJunctions } from '../support/platforms.ts'
// Loaded before the plugins, whose imports have a deadline.
import '../../src/index.ts'
import { loadAggregates } from '../../src/plugin/load-aggregates.ts'
import { hashParts } from '../../src/plugin/plugin-parts.ts'
import { sourceHashes } from '../../src/plugin/source-hashes.ts'

const aggregate = (type: string): string => `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({ type: '${type}', emptyState: 0, handle: () => [], apply: state => state })
`

t.test('a folder of good and bad files: the good ones load, each bad one says why', async t => {
  const directory = t.testdir({
    'b-good.ts': aggregate('good'),
    'a-plain.js': `export default { type: 'plain', emptyState: 0, handle() { return [] }, apply(state) { return state } }`,
    'module.mjs': aggregate('module'),
    'syntax.ts': 'export default {\n  type: (((\n}',
    'enum.ts': 'enum Colour { Red }\nexport default Colour',
    'throws.ts': `throw new TypeError('no luck')`,
    'throws-text.ts': `throw 'just text'`,
    'nothing.ts': '',
    'named.ts': 'export const aggregate = {}',
    'shape.ts': `export default { type: 'shape', emptyState: 0, handle() {} }`,
    'refused.ts': aggregate('1 bad name'),
    'missing-import.ts': `import './not-there.ts'\nexport default {}`,
    'never.ts': 'await new Promise(() => {})\nexport default {}',
    'twin-1.ts': aggregate('twin'),
    'twin-2.ts': aggregate('twin'),
    'helped-1.ts': `import './_typo.ts'\nexport default {}`,
    '_typo.ts': '\n\nconst one = ;',
    'helped-2.ts': `import './_throws.ts'\nexport default {}`,
    '_throws.ts': '\nthrow new Error("no luck")',
    '_helper.ts': 'throw new Error("must not be imported")',
    '.hidden.ts': 'throw new Error("must not be imported")',
    'types.d.ts': 'export {}',
    'good.test.ts': 'throw new Error("must not be imported")',
    'notes.md': '# notes',
    README: 'text',
    'folder.ts': {},
    deeper: { 'inner.ts': aggregate('inner') },
  })
  const { loaded, failed, ignored } = await loadAggregates(directory, { importTimeoutMs: 3000 })
  const names = (files: readonly { readonly file: string }[]): string[] =>
    files.map(({ file }) => file.slice(directory.length + 1))

  t.strictSame(names(loaded), ['a-plain.js', 'b-good.ts', 'module.mjs'], 'sorted')
  t.strictSame(
    loaded.map(({ definition }) => definition.type),
    ['plain', 'good', 'module'],
  )
  t.match(loaded[0].parts, [{ hash: /^[0-9a-f]{64}$/ }])

  const messages = new Map(failed.map(({ file, message }) => [file.slice(directory.length + 1), message]))
  const table: Record<string, RegExp> = {
    'syntax.ts': /syntax\.ts: syntax error at line 3: /,
    'enum.ts': /enum\.ts: .*enum/i,
    'throws.ts': /throws\.ts: TypeError: no luck/,
    'throws-text.ts': /throws-text\.ts: the module threw "just text"/,
    'nothing.ts': /nothing\.ts: no default export; it exports nothing/,
    'named.ts': /named\.ts: no default export; it exports only aggregate/,
    'shape.ts': /shape\.ts: the default export is not a valid aggregate: aggregate: apply is missing/,
    'refused.ts': /refused\.ts: .*type is "1 bad name"; allowed: letters/,
    'missing-import.ts': /missing-import\.ts: .*not-there\.ts/,
    'helped-1.ts': /helped-1\.ts: syntax error at line 3 of .*_typo\.ts: /,
    'helped-2.ts': /helped-2\.ts: no luck \(_throws\.ts:2\)/,
    'never.ts': /never\.ts: its import did not finish within 3000 ms/,
    'twin-1.ts': /twin-1\.ts: aggregate twin is also defined by .*twin-2\.ts; none of them is loaded/,
    'twin-2.ts': /twin-2\.ts: aggregate twin is also defined by .*twin-1\.ts/,
  }
  t.strictSame([...messages.keys()].sort(), Object.keys(table).sort())
  for (const [file, message] of Object.entries(table)) {
    t.match(messages.get(file), message)
    t.ok(messages.get(file)?.startsWith(join(directory, file)), `${file} is named by its whole path`)
  }
  t.match(failed.find(({ file }) => file.endsWith('throws.ts'))?.stack, /throws\.ts:1/, 'with its stack')

  const whys = Object.fromEntries(ignored.map(({ file, why }) => [file.slice(directory.length + 1), why]))
  t.strictSame(whys, {
    '.hidden.ts': 'its name starts with .',
    README: 'its extension is missing; allowed: .ts, .js, .mjs',
    '_helper.ts': 'its name starts with _ (a helper of other files)',
    '_throws.ts': 'its name starts with _ (a helper of other files)',
    '_typo.ts': 'its name starts with _ (a helper of other files)',
    deeper: 'its extension is missing; allowed: .ts, .js, .mjs',
    'folder.ts': 'it is a directory',
    'good.test.ts': 'it is a test',
    'notes.md': 'its extension is .md; allowed: .ts, .js, .mjs',
    'types.d.ts': 'it holds declarations only',
  })
})

t.test('a directory that is not there is empty, with a note', async t => {
  const directory = join(t.testdir(), 'nowhere')
  t.strictSame(await loadAggregates(directory), {
    loaded: [],
    failed: [],
    ignored: [{ file: directory, why: 'the directory does not exist' }],
    parts: [],
    partsByFile: new Map(),
  })
})

t.test('a file where a directory should be is a failure that names it', async t => {
  const file = join(t.testdir({ aggregates: 'text' }), 'aggregates')
  t.match(await loadAggregates(file), {
    loaded: [],
    failed: [{ file, message: /cannot be listed: ENOTDIR/ }],
  })
})

t.test('a file whose content changed is another module', async t => {
  const { writeFileSync } = await import('node:fs')
  const directory = t.testdir({ 'one.ts': aggregate('first') })
  const first = await loadAggregates(directory)
  writeFileSync(join(directory, 'one.ts'), aggregate('second'))
  const second = await loadAggregates(directory)
  t.strictSame(
    [first, second].map(({ loaded }) => loaded[0]?.definition.type),
    ['first', 'second'],
  )
  t.not(hashParts(first.loaded[0].parts), hashParts(second.loaded[0].parts))
})

t.test(
  'what a file imports by relative paths is part of its hash, also where another has imported it',
  async t => {
    const importing = (type: string, path: string): string =>
      `import { points } from '${path}'\n${aggregate(type).replace('=> state', '=> points(state)')}`
    const files = (factor: number, packaged = 1) => ({
      aggregates: {
        'alone.ts': aggregate('alone'),
        'card.ts': importing('card', '../shared/rules.js'),
        'shop.ts': importing('shop', '../shared/rules.js'),
        'till.ts': `import { rate } from 'rates'\n${aggregate('till').replace('=> state', '=> rate')}`,
      },
      shared: {
        'rules.js': `export { points } from './_points.ts'`,
        '_points.ts': `export const points = (amount: number) => amount * ${factor}`,
      },
      node_modules: {
        rates: {
          'package.json': '{"type":"module","exports":"./rates.js"}',
          'rates.js': `export const rate = ${packaged}`,
        },
      },
    })
    const directory = t.testdir({ first: files(10), same: files(10), other: files(1, 2) })
    const hashes = async (name: string): Promise<Record<string, string>> => {
      const { loaded, failed } = await loadAggregates(join(directory, name, 'aggregates'))
      t.strictSame(failed, [])
      return Object.fromEntries(
        loaded.map(({ definition, parts }) => [definition.type, sourceHashes(parts).contentHash]),
      )
    }
    const [first, same, other] = [await hashes('first'), await hashes('same'), await hashes('other')]
    t.strictSame(same, first, 'wherever the folder lies')
    t.not(other['card'], first['card'])
    t.not(other['shop'], first['shop'])
    t.equal(other['till'], first['till'], 'a package does not count')
    t.equal(first['alone'], hash('sha256', aggregate('alone'), 'hex'), 'alone it is the hash of the file')
  },
)

t.test(
  'rules of the same project that are imported by a name have a hash of their own',
  needsJunctions(),
  async t => {
    const using = (type: string, name: string): string =>
      `import { points } from '${name}'\n${aggregate(type).replace('=> state', '=> points(state)')}`
    const rules = (factor: number) => `export const points = (amount: number) => amount * ${factor}`
    const files = (factor: number) => ({
      'package.json': '{"type":"module","imports":{"#rules":"./src/rules.ts"}}',
      src: { 'rules.ts': `export { points } from './deeper.ts'`, 'deeper.ts': rules(factor) },
      packages: {
        rules: { 'package.json': '{"type":"module","exports":"./index.ts"}', 'index.ts': rules(factor) },
        old: { 'package.json': '{"main":"index.js"}', 'index.js': `exports.points = n => n * ${factor}` },
      },
      node_modules: {
        '@shop': {
          rules: t.fixture('symlink', '../../packages/rules'),
          old: t.fixture('symlink', '../../packages/old'),
        },
      },
      aggregates: {
        'alias.ts': using('alias', '#rules'),
        'alone.ts': aggregate('alone'),
        'old.ts': using('old', '@shop/old'),
        'own.ts': using('own', '../src/deeper.ts'),
        'package.ts': using('package', '@shop/rules'),
      },
    })
    const directory = t.testdir({ first: files(1), same: files(1), other: files(2) })
    const hashes = async (name: string) => {
      const { loaded, failed, parts } = await loadAggregates(join(directory, name, 'aggregates'))
      t.strictSame(failed, [])
      t.ok(
        parts.some(({ file }) => file.endsWith('packages/rules/index.ts')),
        'it is watched',
      )
      return loaded.map(({ definition, parts }) => {
        t.equal(
          (definition.apply as (state: number) => number)(1),
          name === 'other' && definition.type !== 'alone' ? 2 : 1,
        )
        return { type: definition.type, ...sourceHashes(parts) }
      })
    }
    const [first, same, other] = [await hashes('first'), await hashes('same'), await hashes('other')]
    t.strictSame(same, first)
    t.strictSame(
      first.map(({ contentHash, linkedHash }, place) => [
        contentHash === other[place]?.contentHash,
        linkedHash === other[place]?.linkedHash,
        linkedHash === '',
      ]),
      [
        [true, false, false],
        [true, true, true],
        [true, false, false],
        [false, true, true],
        [true, false, false],
      ],
      'the hash that earlier releases know is as they know it',
    )
  },
)
