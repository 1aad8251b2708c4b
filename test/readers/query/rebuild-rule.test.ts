// Which edits of a query's file count as changed code.
import t from 'tap'
import { hashBytes } from '../../../src/plugin/plugin-parts.ts'
import { hashFiles, selectionOf, whyRebuilt } from '../../../src/readers/query/rebuild-rule.ts'

function hashOf(text: string, copies?: number, order?: string): string {
  const source = Buffer.from(text)
  const parts = [{ file: '/queries/books.ts', source, hash: hashBytes(source) }]
  return hashFiles(parts, { name: 'books', formerly: 'books' }, { copies, order }).contentHash
}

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
    [{}, { linkedHash: 'b' }, /imports by a package name/],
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
    contentHash: hashOf(`{\n  name: 'books',${line}\n  handle,\n}`, undefined, order),
    selection: selectionOf({ order }),
  })
  const inTurn = of("\n  order: 'partition',", 'partition')
  t.equal(whyRebuilt(of(''), inTurn), null)
  t.match(whyRebuilt(inTurn, of('')), /the order of the query has changed/)
})
