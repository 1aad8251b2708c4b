// What `checkStore` requires of a Store.
import { inspect, isDeepStrictEqual } from 'node:util'
import type { Row, RowChange, Store } from '../../store/row-store.ts'
import { realTimers } from '../../time/waiting.ts'

type Subject = Pick<Store, 'read' | 'write'>

export interface Requirement {
  readonly name: string
  /** What to change if it fails. */
  readonly fix: string
  /** Both stores are on one database, which appears empty. */
  run(one: Subject, other: Subject): Promise<void>
}

const show = (value: unknown): string =>
  inspect(value, {
    maxStringLength: 80,
    maxArrayLength: 20,
    breakLength: Number.POSITIVE_INFINITY,
    compact: true,
  })

function expect(what: string, actual: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(actual, expected))
    throw new Error(`${what}:\n  expected ${show(expected)}\n  but got  ${show(actual)}`)
}

const put = async (store: Subject, changes: readonly RowChange[]): Promise<void> =>
  expect('The result of a write whose conditions hold', await store.write(changes), true)
const all = (store: Subject): Promise<readonly Row[]> => store.read({ from: '', to: '~', limit: 1000 })
const keysOf = (rows: readonly Row[]): string[] => rows.map(({ key }) => key)
const rowsOf = (keys: readonly string[], value = '1'): Row[] => keys.map(key => ({ key, value }))
const numbered = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${at}`.padStart(5, '0'))
const get = async (store: Subject, key: string) =>
  (await store.read({ from: key, to: `${key}!`, limit: 1 }))[0]?.value

const rounds = 20

export const requirements: readonly Requirement[] = [
  {
    name: 'a write inserts, replaces and deletes rows',
    fix: 'Return true from a write that succeeds, and rows of two strings, key and value, from a read. Use a text column for the value, not JSON. A null value deletes the row, if it exists.',
    async run(store) {
      expect('An empty range', await all(store), [])
      await put(store, rowsOf(['a', 'b', 'c']))
      await put(store, [...rowsOf(['a'], '2'), { key: 'b', value: null }, { key: 'd', value: null }])
      expect('The rows', await all(store), [...rowsOf(['a'], '2'), ...rowsOf(['c'])])
    },
  },
  {
    name: 'keys are compared and ordered by their bytes',
    fix: 'Give the key column a binary collation, such as collate "C" in PostgreSQL or ascii_nopad_bin in MariaDB (ascii_bin ignores trailing spaces), and room for 255 bytes. Read with key >= from and key < to, ordered by key, with the limit.',
    async run(store) {
      const keys = [
        '%',
        '-z',
        '/',
        '10',
        '9',
        'A',
        'Z',
        '_',
        'a',
        'a ',
        'a!',
        'a/b',
        'a0',
        'aB',
        'ab',
        'z'.repeat(240),
      ]
      for (const key of keys.toReversed()) await put(store, rowsOf([key]))
      expect('The order of the keys', keysOf(await all(store)), keys)
      const read = async (limit: number) => keysOf(await store.read({ from: 'Z', to: 'a/b', limit }))
      expect('The keys from Z to a/b', await read(10), ['Z', '_', 'a', 'a ', 'a!'])
      expect('The first two keys from Z', await read(2), ['Z', '_'])
    },
  },
  {
    name: 'a value is returned exactly as it was written',
    fix: 'Use a text column in UTF-8 (utf8mb4 in MariaDB). A JSON column reorders fields, and changes spaces and numbers. If the driver escapes values with backslashes, set a sql_mode without NO_BACKSLASH_ESCAPES.',
    async run(store) {
      const values = [
        '"a\\\\b"',
        '{"z":1, "a":1.50,"n":12345678901234567890}',
        '{"a":"\\u0000\\ud800\\u00e9"}',
        '"é😀 \'?%\\\\" ',
      ]
      for (const value of values) {
        await put(store, rowsOf(['a'], value))
        expect('The value', await get(store, 'a'), value)
      }
    },
  },
  {
    name: 'large values and long writes fit',
    fix: 'Allow values of 8 MiB (longtext in MariaDB), and requests of 32 MiB (max_allowed_packet). Do not use a parameter for each row if the number of parameters is limited, and read on if the database pages its results.',
    async run(store) {
      const value = JSON.stringify('x"'.repeat(2_796_000))
      await put(store, rowsOf(['large'], value))
      const found = await get(store, 'large')
      expect('The length of the value', found?.length, value.length)
      expect('The value', found, value)
      await put(store, rowsOf(numbered(20_000)))
      const page = await store.read({ from: '18999', to: 'a', limit: 1000 })
      expect('The number of rows in a read of 1,000', page.length, 1000)
      expect('The last row', await get(store, '19999'), '1')
    },
  },
  {
    name: 'a condition holds only for the exact value, or for a missing row',
    fix: 'Compare expected byte for byte. Null means that the row must not exist, and undefined means no condition. Count a matching row even if its value stays the same.',
    async run(store) {
      await put(store, [{ key: 'a', expected: null, value: '"x"' }])
      await put(store, [{ key: 'a', expected: '"x"', value: '"x"' }])
      for (const [key, expected] of [
        ['a', null],
        ['a', '"X"'],
        ['a', '"x" '],
        ['b', '"x"'],
      ] as const)
        expect(
          `The result of a write that expects ${show(expected)} in ${key === 'a' ? `a row with '"x"'` : 'a missing row'}`,
          await store.write([{ key, expected, value: '2' }]),
          false,
        )
      await put(store, [{ key: 'a', expected: '"x"', value: '3' }])
      expect('The rows', await all(store), rowsOf(['a'], '3'))
    },
  },
  {
    name: 'a write is all or nothing',
    fix: 'Make all changes in one transaction on one connection, and roll it back if any condition fails. Read with one statement.',
    async run(one, other) {
      const keys = ['a', 'b', 'c', 'd', 'e']
      await put(one, rowsOf(keys))
      for (const expected of ['0', null]) {
        const isWritten = await one.write([
          { key: '0', expected: null, value: '2' },
          { key: 'a', expected: '1', value: '2' },
          { key: 'b', value: null },
          { key: 'c', value: '2' },
          { key: 'd', expected, value: '2' },
          { key: 'e', expected: '1', value: '2' },
        ])
        expect('The result of a write with one failed condition', isWritten, false)
        expect('The rows after that write', await all(one), rowsOf(keys))
      }
      for (let round = 2; round < rounds; round += 1) {
        const seen: (readonly Row[])[] = []
        const watch = async (): Promise<void> => {
          while (seen.length < 20) seen.push(await all(other))
        }
        await Promise.all([put(one, rowsOf(keys, `${round}`)), watch()])
        for (const rows of seen) expect('The rows during a write of all', rows, rowsOf(keys, rows[0]?.value))
      }
    },
  },
  {
    name: 'a read shows every write that has resolved, also of another node',
    fix: 'Read from the primary, without a cache and outside any older transaction, and resolve a write only after its commit. Each call of open must reach the same database.',
    async run(one, other) {
      for (let round = 0; round < rounds; round += 1) {
        await put(round % 2 === 0 ? one : other, rowsOf(['a'], `${round}`))
        expect('The value just after a write', await Promise.all([get(one, 'a'), get(other, 'a')]), [
          `${round}`,
          `${round}`,
        ])
      }
    },
  },
  {
    name: 'of concurrent writes with the same condition, exactly one wins',
    fix: 'Lock a row when you check its condition (select … for update), or check it in the update itself. For a missing row, rely on the primary key. Return false for a conflict or a deadlock.',
    async run(one, other) {
      for (const key of numbered(rounds)) {
        let expected: string | null = null
        for (const step of ['insert', 'replace']) {
          const values = numbered(6).map(writer => `"${step} ${writer}"`)
          const results = await Promise.all(
            values.map((value, at) => (at % 2 === 0 ? one : other).write([{ key, expected, value }])),
          )
          const winners = values.filter((_, at) => results[at])
          expect(`The number of winners among 6 writes that ${step} one row`, winners.length, 1)
          expected = winners[0] ?? null
          expect("The winner's row", await get(one, key), expected)
        }
      }
    },
  },
  {
    name: 'a call whose signal is aborted ends, and releases what it holds',
    fix: 'Pass { signal }, the second argument of read and write, to the driver, or close the connection of the call when the signal is aborted. Otherwise connections that never answer fill the pool.',
    async run(store) {
      const range = { from: '', to: '~', limit: 10 }
      const calls = (value: string, signal: AbortSignal) =>
        Promise.allSettled([
          store.write(rowsOf(['a', 'b'], value), { signal }),
          store.read(range, { signal }),
        ])
      const outcomes = (await calls('0', AbortSignal.abort())).map(({ status }) => status)
      expect('A write and a read whose signal is already aborted', outcomes, ['rejected', 'rejected'])
      expect('The rows after that write', await all(store), [])
      // A pool that keeps the connections of these calls runs out.
      for (let round = 1; round <= rounds; round += 1) {
        const abandoned = new AbortController()
        const running = calls(`${round}`, abandoned.signal)
        await new Promise(resolve => realTimers.after(round % 3, () => resolve(abandoned.abort())))
        await running
        const rows = await all(store)
        if (rows.length > 0)
          expect('The rows after an aborted write', rows, rowsOf(['a', 'b'], rows[0]?.value))
      }
      await put(store, rowsOf(['a', 'b']))
    },
  },
]
