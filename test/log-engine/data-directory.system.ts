// A real data directory as a cache. The database is the memory adapter, and the nodes talk over libp2p.
import { join } from 'node:path'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { recoverDirectories } from '../../src/features/recovery/recover-directories.ts'
import { createNode } from '../../src/index.ts'
import type { EntryRange } from '../../src/log-engine/log-store.ts'
import { createMemoryLogStore, createMemoryLogTables } from '../../src/log-engine/memory/memory-log-store.ts'
import { counter } from '../support/counter.ts'
import { add } from '../support/steering.ts'
import { totalOf } from './database-world.ts'

t.setTimeout(300_000)

t.test(
  'a removed directory gets a new identity once, keeps its cache, and cannot be recovered',
  { timeout: 300_000 },
  async t => {
    const folder = t.testdir()
    const tables = createMemoryLogTables()
    const reads: EntryRange[] = []
    async function start(name: string) {
      async function open() {
        const database = createMemoryLogStore(tables)
        const read: typeof database.read = (ranges, bytesMax) => {
          if (name === 'b') reads.push(...ranges)
          return database.read(ranges, bytesMax)
        }
        return { ...database, read }
      }
      const node = await createNode({
        topic: 'test',
        partitions: 2,
        mdns: false,
        aggregates: [counter],
        dataDirectory: join(folder, name),
        store: { kind: 'log', open },
      })
      t.teardown(() => node.close())
      return node
    }

    const a = await start('a')
    await a.execute('counter', 'c', add(1))
    const b = await start('b')
    await b.close()
    await a.removeMember(b.peerId)

    reads.length = 0
    const renewed = await start('b')
    t.not(renewed.peerId, b.peerId)
    t.ok(reads.length > 0 && reads.every(({ after }) => after > 0), 'no partition is read from its beginning')
    t.equal(await totalOf(renewed, 'c'), 1)

    // No member is left that could remove it.
    await a.close()
    await renewed.close()
    const restarted = await start('b')
    t.equal(restarted.peerId, renewed.peerId)
    await restarted.close()

    const options = { log: silentLog, confirm: async () => true, timeMs: Date.now, caller: 'test' }
    await t.rejects(recoverDirectories([join(folder, 'b')], options), {
      code: 'INVALID_ARGUMENT',
      message: /is only a cache/,
    })
  },
)
