// Which edits of a query's file count as changed code.
import t from 'tap'
import { hashBytes } from '../../../src/plugin/plugin-parts.ts'
import { hashFiles, selectionOf, whyRebuilt } from '../../../src/readers/query/rebuild-rule.ts'

function hashesOf(text: string, settings = {}) {
  const source = Buffer.from(text)
  const parts = [{ file: '/queries/books.ts', source, hash: hashBytes(source), isLinked: false }]
  return hashFiles(parts, { name: 'books', formerly: 'books', ...settings })
}
const hashOf = (text: string, copies?: number, order?: string) => hashesOf(text, { copies, order }).codeHash

t.test('a setting is left out of the hash only where it is a property of the definition', async t => {
  const file = ({ before = '', line = '', row = '' }) =>
    `${before}\nexport default defineQuery({\n  name: 'books',${line}\n  handle() { insert({ id, ${row} }) },\n})`
  for (const [key, value] of [
    ['rebuildOn', 'version'],
    ['order', 'partition'],
  ]) {
    const property = `${key}: '${value}',`
    const line = `\n  ${property}`
    const withSetting = parts => hashesOf(file(parts), { [key]: value }).codeHash
    for (const before of [
      '',
      `// We could add ${property}`,
      `const text = "${property}"`,
      `const other = { ${property} }`,
    ])
      t.equal(
        withSetting({ before, line }),
        hashesOf(file({ before })).codeHash,
        `${line} is added after ${before}`,
      )
    t.equal(withSetting({ line: `\n  "${key}": "${value}",` }), hashesOf(file({})).codeHash, 'with quotes')
    t.equal(withSetting({ line, row: property }), hashesOf(file({ row: property })).codeHash, 'also in a row')
    t.not(withSetting({ row: property }), withSetting({}), 'only in a row')
    t.not(withSetting({ before: `const text = "${property}"` }), withSetting({ before: 'const text = ""' }))
  }
})

t.test('a rename keeps the hash, although a comment has the new name', async t => {
  const file = (names: string) => `// name: 'titles'\nexport default { ${names}, handle }`
  t.equal(
    hashesOf(file("name: 'titles', formerly: 'books'"), { name: 'titles' }).codeHash,
    hashOf(file("name: 'books'")),
  )
})

t.test('the hashes of release 0.9.0 decide only if one side has no other', async t => {
  const of = (codeHash: string | undefined, contentHash: string) => ({ version: 1, codeHash, contentHash })
  for (const [built, next, isKept] of [
    [of('a', 'a'), of('a', 'b'), true],
    [of('a', 'a'), of('b', 'a'), false],
    [of(undefined, 'a'), of('b', 'a'), true],
    [of(undefined, 'a'), of('b', 'b'), false],
    [of('a', 'a'), of(undefined, 'a'), true],
    [of('a', 'a'), of('mixed', 'a'), true],
    [of('a', 'a'), of('mixed', 'b'), false],
    [of('mixed', 'a'), of('a', 'a'), false],
  ])
    t.equal(whyRebuilt(built, next) === null, isKept, JSON.stringify([built, next]))
})

t.test('the number of copies is not part of the code, but the same word elsewhere is', async t => {
  const plain = hashOf("{ name: 'books', handle }")
  t.equal(hashOf("{ name: 'books', copies: 2, handle }", 2), plain)
  t.equal(hashOf("{ name: 'books', copies: 12, handle }", 12), plain)
  t.not(hashOf('insert({ copies: 1 })'), hashOf('insert({ copies: 2 })'))
  t.not(hashOf('insert({ copies: 1 }); { copies: 3 }', 3), hashOf('insert({ copies: 2 }); { copies: 3 }', 3))
})

t.test("rebuildOn: 'version' ignores changed code only if the selection is known to be the same", async t => {
  const same = { version: 1, contentHash: 'a', linkedHash: 'a', selection: 'a' }
  const edited = { contentHash: 'b', linkedHash: 'b', rebuildOn: 'version' }
  for (const [built, next, why] of [
    [{}, { linkedHash: 'b' }, /the code of the query/],
    [{ linkedHash: undefined, selection: undefined }, {}, /^kept$/],
    [{}, edited, /^kept$/],
    [{ selection: undefined }, edited, /the code of the query/],
    [{}, { ...edited, selection: undefined }, /the code of the query/],
  ])
    t.match(whyRebuilt({ ...same, ...built }, { ...same, ...next }) ?? 'kept', why)
})

t.test('a selection depends on the names in the filter, but not on their order', async t => {
  const of = (...eventTypes: string[]) => selectionOf({ filter: { eventTypes } })
  t.equal(of('A', 'B'), of('B', 'A', 'B'))
  t.not(of('A'), of('B'))
})

t.test("adding order: 'partition' keeps the read model, and removing it does not", async t => {
  const of = (line: string, order?: string) => ({
    version: 1,
    ...hashesOf(`{\n  name: 'books',${line}\n  handle,\n}`, { order }),
    selection: selectionOf({ order }),
  })
  const inTurn = of("\n  order: 'partition',", 'partition')
  t.equal(whyRebuilt(of(''), inTurn), null)
  t.match(whyRebuilt(inTurn, of('')), /the order of the query has changed/)
})
