// The comparison of two read models counts rows as a multiset, whatever their order.
import { readdirSync, readFileSync } from 'node:fs'
import Sqlite from 'better-sqlite3'
import * as fc from 'fast-check'
import t from 'tap'
import { compareTables, listTables, ownTables } from '../../../../src/readers/query/verify/compare-tables.ts'
import { seed } from '../../../support/seed.ts'

function compareAll(liveSql: string, replaySql: string, options = {}) {
  const [live, replay, scratch] = [liveSql, replaySql, ''].map(sql => new Sqlite(':memory:').exec(sql))
  const names = [...new Set([live, replay].flatMap(listTables))]
  const steps = compareTables({ live, replay, scratch, ...options }, names)
  let step = steps.next()
  while (!step.done) step = steps.next()
  for (const db of [live, replay, scratch]) db.close()
  return step.value
}

const compare = (...sides) => compareAll(...sides).tables
const equal = { tables: [], unreadable: [] }

const rows = (table: string, values: string): string =>
  `create table t (${table}); ${values === '' ? '' : `insert into t values ${values}`}`

t.test('rows with the same primary key count as changed, and name their columns', async t => {
  const table = 'id text primary key, amount integer, note text'
  const live = rows(table, "('a', 1, 'x'), ('b', 2, 'x'), ('d', 4, 'x')")
  const replay = rows(table, "('c', 3, 'x'), ('b', 20, 'x'), ('a', 1, 'x')")
  t.strictSame(compare(live, replay), [
    {
      table: 't',
      liveRows: 3,
      replayRows: 3,
      missing: 1,
      extra: 1,
      changed: 1,
      columns: ['amount'],
      samples: [
        { live: { id: "'b'", amount: '2', note: "'x'" }, replay: { id: "'b'", amount: '20', note: "'x'" } },
        { live: null, replay: { id: "'c'", amount: '3', note: "'x'" } },
        { live: { id: "'d'", amount: '4', note: "'x'" }, replay: null },
      ],
    },
  ])
})

t.test('duplicates count, and the order does not', async t => {
  t.same(compare(rows('a', '(1), (2), (1)'), rows('a', '(2), (1), (1)')), [])
  t.match(compare(rows('a', '(1), (1), (1), (2)'), rows('a', '(1), (2)')), [
    { extra: 2, missing: 0, columns: [] },
  ])
  t.match(
    compare(rows('a, b', '(1, 1), (2, 2)'), rows('a, b', '(2, 5), (1, 6)')),
    [{ extra: 2, missing: 2, columns: ['b'] }],
    'a table without a key names its columns too',
  )
})

t.test('values differ by type, beyond 2^53, and at the end of a long text', async t => {
  const long = 'x'.repeat(5000)
  const pairs = [
    ['1', '1.0'],
    ['1', "'1'"],
    ["'a'", "x'61'"],
    ['null', "'NULL'"],
    ['9007199254740993', '9007199254740992'],
    [`'${long}a'`, `'${long}b'`],
    ["x'0102'", "x'0103'"],
  ]
  for (const [one, other] of pairs) {
    const [found] = compare(rows('v', `(${one})`), rows('v', `(${other})`))
    t.match(found, { extra: 1, missing: 1 }, `${one.slice(0, 20)} is not ${other.slice(0, 20)}`)
    t.ok(JSON.stringify(found).length < 600, 'its sample is short')
    t.same(compare(rows('v', `(${one}), (0)`), rows('v', `(0), (${one})`)), [], 'it equals itself')
  }
})

t.test('a table or a column that only one side has', async t => {
  t.same(compare('', rows('a', '')), [], 'an empty table is no difference')
  t.match(compare(rows('a', '(1)'), ''), [{ liveRows: 1, replayRows: 0, extra: 1, columns: [] }])
  t.match(compare(rows('a', '(1)'), rows('a, b', '(1, 2)')), [{ extra: 0, missing: 0, columns: ['b'] }])
  t.match(compare(rows('a text', ''), rows('a integer', '')), [{ columns: ['a'] }])
  const moved = [rows('a, b', '(1, 2)'), rows('b, a', '(2, 1)')]
  t.same(compare(...moved), [], 'columns are matched by name')
  t.match(compare(...moved, { comparesPositions: true }), [{ columns: ['b', 'a'] }])
})

t.test('a virtual table counts by its visible rows', async t => {
  const index = 'create virtual table t using fts5(body); create virtual table pages using dbstat;'
  const live = `${index} insert into t values ('b'); insert into t values ('old'); delete from t where body = 'old'; insert into t values ('a')`
  t.same(compare(live, `${index} insert into t values ('a'), ('b')`), [])
  t.match(compare(live, `${index} insert into t values ('a')`), [{ table: 't', extra: 1 }])
})

/** Two people, and an index that has these words for them. */
const indexed = (using: string, words: string, people = "('Ann'), ('Bob')"): string =>
  `create table people (name); insert into people values ${people};
   create view numbered as select rowid as id, name from people;
   create virtual table "a ""t" using ${using}; insert into "a ""t" (rowid, name) values ${words};`

for (const options of [
  "content='people'",
  'content = numbered, content_rowid = id',
  "content=''",
  '/* none */ content="", columnsize=0',
  "content='', contentless_delete=1",
  'content=people, detail=none',
  `tokenize="unicode61 tokenchars '--'", content=people`,
  `tokenize="unicode61 tokenchars '/*'", content=people /* text */`,
  `tokenize="unicode61 tokenchars ',content=x,'", content=people`,
])
  t.test(`an FTS5 index with ${options} counts by what a search finds`, async t => {
    const index = (words: string): string => indexed(`fts5(name, ${options})`, words)
    const replay = index("(1, 'ann'), (2, 'bob')")
    t.same(compareAll(index("(2, 'BOB'), (1, 'ann')"), replay), equal)
    t.match(compare(index("(1, 'anne'), (2, 'bob')"), replay), [{ table: 'a "t', columns: ['term'] }])
    t.match(compare(index("(1, 'bob'), (2, 'ann')"), replay), [{ missing: 2, extra: 2 }], 'swapped documents')
    t.match(compare(index("(1, 'ann')"), replay), [{ missing: 1, extra: 0 }], 'a document is not indexed')
    t.match(
      compare(index("(1, 'ann'), (2, 'bob'), (3, 'cy')"), replay),
      [{ missing: 0, extra: 1 }],
      'a deleted one is',
    )
  })

t.test('an index that finds another row with the same text differs', async t => {
  const index = (id: number): string => `${rows('id integer primary key, a', "(1, 'x'), (2, 'x')")};
    create virtual table f using fts5(a, content=t); insert into f (rowid, a) values (${id}, 'x')`
  t.match(compare(index(1), index(2)), [{ table: 'f' }])
})

t.test('the order of words counts, and the order of external content does not', async t => {
  const index = (...values) => indexed('fts5(name, content=people)', ...values)
  t.match(compare(index("(1, 'ann lee')"), index("(1, 'lee ann')")), [{ missing: 2, extra: 2 }])
  t.same(compareAll(index("(1, 'ann')"), index("(2, 'ann')", "('Bob'), ('Ann')")), equal)
})

for (const kind of ['fts3', 'fts4', 'fts5'])
  t.test(`an ${kind} table with the same text differs by its tokenizer`, async t => {
    const index = (tokenizer: string): string =>
      indexed(`${kind}(name, tokenize=${tokenizer})`, "(1, 'running')")
    t.same(compareAll(index('porter'), index('porter')), equal)
    t.match(compare(index('porter'), index('unicode61')), [{ columns: ['term'] }])
  })

t.test('external content is compared even if it has the name of a shadow table', async t => {
  const posts = (
    likes: number,
  ): string => `create table t_content (body, likes); insert into t_content values ('a', ${likes});
    create virtual table t using fts5(body, content=t_content)`
  t.match(compare(posts(1), posts(2)), [{ table: 't_content', columns: ['likes'] }])
})

for (const using of ['fts5(name, content=absent)', 'fts4(name, content=people)', "fts4(name, content='')"])
  t.test(`${using} is named as unreadable, and the other tables are compared`, async t => {
    t.match(compareAll(indexed(using, "(1, 'ann')") + rows('a', '(1)'), indexed(using, "(2, 'ann')")), {
      tables: [{ table: 't' }],
      unreadable: ['a "t'],
    })
  })

t.test('names are only names', async t => {
  const table = (value: number): string =>
    `create table "glyn_""mine" ("a""b", __proto__); insert into "glyn_""mine" values (1, ${value})`
  t.match(compare(table(1), table(2)), [{ table: 'glyn_"mine', columns: ['__proto__'] }])
})

t.test('rows that are far apart meet in the scratch database', async t => {
  const numbers = (order: string): string => `create table t (n, id text primary key);
    with recursive all_n(n) as (select 1 union all select n + 1 from all_n where n < 25000)
    insert into t select n, n from all_n order by n ${order};`
  t.match(compare(numbers('asc'), `${numbers('desc')} update t set n = 0 where id = '7'`), [
    { changed: 1, missing: 0, extra: 0, columns: ['n'] },
  ])
})

t.test('the counts are those of two multisets', async t => {
  const values = fc.array(fc.integer({ min: 0, max: 5 }), { maxLength: 12 })
  const surplus = (one: number[], other: number[]): number =>
    [...new Set(one)].reduce(
      (sum, n) => sum + Math.max(0, one.filter(m => m === n).length - other.filter(m => m === n).length),
      0,
    )
  const table = (list: number[]): string => rows('n', list.map(n => `(${n})`).join())
  const property = fc.property(values, values, (live, replay) => {
    const [{ extra = 0, missing = 0 } = {}] = compare(table(live), table(replay))
    return extra === surplus(live, replay) && missing === surplus(replay, live)
  })
  t.doesNotThrow(() => fc.assert(property, { seed, numRuns: 60 }))
})

t.test('every table that the node creates in a read model is left out', async t => {
  const folder = new URL('../../../../src/readers/query/', import.meta.url)
  const source = readdirSync(folder, { recursive: true })
    .filter(name => name.endsWith('.ts'))
    .map(name => readFileSync(new URL(name, folder), 'utf8'))
  const created = source.flatMap(text =>
    [...text.matchAll(/create table (?:if not exists )?(glyn_\w+)/g)].map(match => match[1]),
  )
  // Only earlier releases created `glyn_last_entry`.
  t.same([...new Set(created), 'glyn_last_entry'].sort(), [...ownTables].sort())
})
