// Stores with one typical mistake each. A maker gets the database, and returns the methods of one connection.
import type { Store } from '../../src/index.ts'

type Make = (memory: Store) => Partial<Store>

const get = async (memory: Store, key: string) =>
  (await memory.read({ from: key, to: `${key}!`, limit: 1 }))[0]?.value ?? null
const mapped =
  (change): Make =>
  memory => ({ write: changes => memory.write(changes.map(one => ({ ...one, ...change(one) }))) })
const stored = (convert: (text: string) => string): Make =>
  mapped(({ value, expected }) => ({
    value: value && convert(value),
    expected: expected && convert(expected),
  }))

/** With the requirement that must fail, and a part of the explanation. */
export const faultyStores: Record<string, readonly [Make, RegExp, RegExp]> = {
  'a collation that orders as a dictionary does': [
    memory => ({
      read: async range => (await memory.read(range)).toSorted((a, b) => a.key.localeCompare(b.key, 'en')),
    }),
    /^keys are compared/,
    /The order of the keys:\n +expected \[ '%', '-z'.*\n +but got .*\n +Fix: .*binary collation/,
  ],
  'a collation that ignores case': [
    mapped(({ key }) => ({ key: key.toLowerCase() })),
    /^keys are compared/,
    /binary collation/,
  ],
  'a collation that ignores trailing spaces': [
    mapped(({ key }) => ({ key: key.trimEnd() })),
    /^keys are compared/,
    /ascii_bin ignores trailing spaces/,
  ],
  'a server that keeps the backslashes of the driver': [
    stored(text => text.replaceAll('\\', '\\\\')),
    /^a value is returned exactly/,
    /NO_BACKSLASH_ESCAPES/,
  ],
  'a signal that is ignored': [
    memory => ({ write: changes => memory.write(changes) }),
    /^a call whose signal is aborted/,
    /already aborted.*close the connection/s,
  ],
  'an inclusive end of the range': [
    memory => ({ read: range => memory.read({ ...range, to: `${range.to} ` }) }),
    /^keys are compared/,
    /The keys from Z to a\/b.*key < to/s,
  ],
  'a JSON column that normalizes': [
    stored(text => JSON.stringify(JSON.parse(text))),
    /^a value is returned exactly/,
    /but got +'\{"z":1,"a":1.5,.*A JSON column/s,
  ],
  'a JSON column that the driver parses': [
    memory => ({
      read: async range => (await memory.read(range)).map(row => ({ ...row, value: JSON.parse(row.value) })),
    }),
    /^a write inserts/,
    /text column for the value, not JSON/,
  ],
  'a column of 64 KiB': [stored(text => text.slice(0, 65_535)), /^large values/, /but got +65535.*longtext/s],
  'a write that returns nothing': [
    memory => ({ write: async changes => void (await memory.write(changes)) }),
    /^a write inserts/,
    /but got +undefined.*Return true/s,
  ],
  'null taken for no condition': [
    mapped(({ expected }) => ({ expected: expected ?? undefined })),
    /^a condition holds/,
    /expects null.*must not exist/s,
  ],
  'a stale read of the writes of another node': [
    memory => {
      const cache = new Map()
      return {
        async read(range) {
          const rows = cache.get(JSON.stringify(range)) ?? (await memory.read(range))
          cache.set(JSON.stringify(range), rows)
          return rows
        },
        write: changes => memory.write(changes).finally(() => cache.clear()),
      }
    },
    /^a read shows every write/,
    /The value just after a write.*Read from the primary/s,
  ],
  'a partial write without a rollback': [
    memory => ({
      async write(changes) {
        if (await memory.write(changes)) return true
        for (const change of changes) if (!(await memory.write([change]))) break
        return false
      },
    }),
    /^a write is all or nothing/,
    /The rows after that write.*roll it back/s,
  ],
  'a partial write that a reader sees': [
    memory => ({
      async write(changes) {
        if (changes.some(({ expected }) => expected !== undefined)) return memory.write(changes)
        for (const change of changes) await memory.write([change])
        return true
      },
    }),
    /^a write is all or nothing/,
    /The rows during a write.*one transaction/s,
  ],
  'a lost race, because conditions are checked without a lock': [
    memory => ({
      async write(changes) {
        for (const { key, expected } of changes)
          if (expected !== undefined && expected !== (await get(memory, key))) return false
        return memory.write(changes.map(({ key, value }) => ({ key, value })))
      },
    }),
    /^of concurrent writes/,
    /expected 1\n +but got +6\n +Fix: Lock a row/,
  ],
}
