// Blocks that one replica sends to another: each store takes them, whatever it has of the log, and nothing else.
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Entry } from '../../src/raft/entry.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { decodeBlocks, encodeBlocks } from '../../src/store/sent-blocks.ts'
import type { LocalStore, SentBlock } from '../../src/store/store.ts'
import { batchOf, type Chain, createChain } from './entries.ts'
import { openPackedStore } from './packed-store.ts'

const partition = 3
const openMemory = async (t: Test): Promise<LocalStore> => {
  const store = createMemoryStore({ blockCharacters: 600 })
  t.teardown(() => store.close())
  return store
}
const openSqlite = async (t: Test, newestEvents = 0, isBusy = false): Promise<LocalStore> => {
  const path = join(t.testdir(), 'glyn.db')
  const store = openPackedStore(path, { packing: { newestEvents, charactersMin: 600 }, isBusy })
  t.teardown(() => store.close())
  return store
}

function extend(chain: Chain, count: number): Chain {
  for (let number = 0; number < count; number += 1) {
    if (number % 20 === 7) chain.config([`voter-${number}/s`])
    else chain.command(`a-${number % 3}`, { events: 1 + (number % 2), type: `Kind${number % 4}` })
    if (number === 40) chain.term += 1
  }
  return chain
}

const write = (store: LocalStore, entries: readonly Entry[], commit: number): Promise<void> =>
  store.write(batchOf({ partitions: [{ partition, hardState: { term: 1, vote: 'a/s', commit }, entries }] }))

/** All that a reader can see of the history. */
const seen = (store: LocalStore): unknown => ({
  entries: store.log(partition).entries(1, 1e6, 1e9),
  events: store.readPartition(partition, { afterIndex: 0, throughIndex: 1e6, limit: 1e6 }).events,
  ofOne: [0, 30, 60, 80].map(afterIndex => {
    const filter = { aggregateTypes: ['bank_account'], aggregateId: 'a-1' }
    const throughIndex = store.recover()[0]?.lastIndex ?? 0
    return store.readPartition(partition, { afterIndex, throughIndex, limit: 1e6, filter })
  }),
  kinds: store.eventKinds(),
  aggregates: store.aggregates({ limit: 100 }),
  configurations: store.recover()[0]?.configurations,
  counts: [store.statistics().events, store.statistics().entries],
})

for (const [name, open] of [
  ['the memory store', openMemory],
  ['the SQLite store', openSqlite],
  ['a SQLite store whose entries are rows', (t: Test) => openSqlite(t, 1_000_000)],
  ['a SQLite store that has had no pause', (t: Test) => openSqlite(t, 1_000_000, true)],
] as const) {
  t.test(`${name} takes blocks, whatever it has of the log`, async t => {
    const chain = extend(createChain({ partition }), 90)
    const source = await openSqlite(t)
    await write(source, chain.entries, 90)
    const all = source.readBlocks?.(partition, { afterIndex: 0, bytesMax: 1e9 })
    const { lastIndex, blocks } = decodeBlocks(
      encodeBlocks({ lastIndex: 0, blocks: [], ...all, pausePercent: 0 }),
    )
    t.ok(lastIndex > 80 && blocks.length > 5, `${blocks.length} blocks through ${lastIndex}`)
    t.equal(source.readBlocks?.(partition, { afterIndex: 0, bytesMax: 1 }).blocks.length, 1)
    t.strictSame(source.readBlocks?.(partition, { afterIndex: 3, bytesMax: 1e9 }).blocks, [])
    const ended = await openMemory(t)
    await write(ended, chain.entries.slice(0, lastIndex), lastIndex)

    const other = extend(createChain({ partition, from: chain.entries.slice(0, 30) }), 10)
    for (const [what, entries, commit] of [
      ['nothing', [], 0],
      ['the beginning', chain.entries.slice(0, 35), 35],
      ['the beginning, of which little is committed', chain.entries.slice(0, 35), 4],
      ['entries that no majority has', other.entries, 30],
    ] as const) {
      const store = await open(t)
      if (entries.length > 0) await write(store, entries, commit)
      for (;;) {
        const { lastIndex: afterIndex = 0 } =
          store.readBlocks?.(partition, { afterIndex: 0, bytesMax: 1 }) ?? {}
        const next = blocks.filter(({ firstIndex }) => firstIndex > afterIndex).slice(0, 2)
        if (next.length === 0) break
        const end = await store.takeBlocks?.(partition, next)
        const [recovered] = store.recover()
        t.equal(end?.lastIndex, recovered?.lastIndex, what)
        t.strictSame(end?.hardState, recovered?.hardState)
        t.ok((end?.hardState.commit ?? 0) >= (next.at(-1)?.lastIndex ?? 1))
      }
      t.strictSame(seen(store), seen(ended), what)
      t.match(store.recover(), [{ hardState: { term: 2, vote: null, commit: lastIndex } }])
      const hardState = { term: 2, vote: null, commit: 90 }
      const rest = chain.entries.slice(lastIndex)
      await store.write(batchOf({ partitions: [{ partition, hardState, entries: rest }] }))
      t.strictSame(store.log(partition).entries(1, 99, 1e9), chain.entries, 'the leader goes on')
    }
  })

  t.test(`${name} refuses what does not fit, and works on`, async t => {
    const chain = extend(createChain({ partition }), 60)
    const source = await openSqlite(t)
    await write(source, chain.entries, 60)
    const { blocks = [] } = source.readBlocks?.(partition, { afterIndex: 0, bytesMax: 1e9 }) ?? {}
    const [first, second] = blocks
    if (first === undefined || second === undefined) throw new Error('too few blocks')
    const store = await open(t)
    const refused = (wrong: readonly SentBlock[]) =>
      t.rejects(async () => await store.takeBlocks?.(partition, wrong), { code: 'STORE_CORRUPT' })
    await refused([second])
    await refused([{ ...first, text: second.text }])
    await refused([{ ...first, hash: second.hash }])
    await refused([first, { ...second, terms: [[second.firstIndex, 7]] }])
    t.strictSame(store.log(partition).entries(1, 99, 1e9), [], 'nothing of it is there')
    const other = extend(createChain({ partition, from: chain.entries.slice(0, 2) }), 30)
    await write(store, other.entries, 30)
    const { lastIndex = 0 } = store.readBlocks?.(partition, { afterIndex: 0, bytesMax: 1 }) ?? {}
    await refused(blocks.filter(({ firstIndex }) => firstIndex > lastIndex))
    t.strictSame(store.log(partition).entries(1, 99, 1e9), other.entries, 'what is committed stays')
  })
}
