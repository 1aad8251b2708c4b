// SIGKILL at random points, many times on the same database: nothing acknowledged is lost.
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { openStoreReader } from '../../../../src/store/sqlite/reader/open-store-reader.ts'
import { openReadConnection } from '../../../../src/store/sqlite/reader/sqlite-connection.ts'
import { createSqliteReader } from '../../../../src/store/sqlite/reader/sqlite-reader.ts'
import { openSqliteStore } from '../../../../src/store/sqlite/sqlite-store.ts'
import { openSqliteWriter } from '../../../../src/store/sqlite/writer/sqlite-writer.ts'
import { verifyLog } from '../../../../src/store/verify-log.ts'
import { seed } from '../../../support/seed.ts'
import { createChain, filler } from '../../entries.ts'
import { allowBlocks } from '../../packed-store.ts'
import { createRandom } from '../../random.ts'
import { runChild } from '../../run-child.ts'

const rounds = 16
const partitions = 4
const killAfterMsMax = 120

t.test(`${rounds} kills lose nothing acknowledged (SEED=${seed})`, async t => {
  const random = createRandom(seed)
  const path = join(t.testdir(), 'glyn.db')
  /** By partition: what is known to be durable, and the lowest index that was given up on purpose since. */
  const known = new Map<number, { index: number; hash: string }>()
  let acknowledged = 0

  for (let round = 1; round <= rounds; round += 1) {
    const child = runChild('write-until-killed.ts', {
      arguments: [path, String(seed * 1000 + round), String(partitions)],
    })
    const kill = (): void => void child.process.kill('SIGKILL')
    // Sometimes while it opens (it then prints nothing), otherwise while it writes.
    const isEarly = random() < 0.15
    if (!isEarly) await child.line('ack')
    setTimeout(kill, random() * (isEarly ? 400 : killAfterMsMax))
    const end = await child.ended
    if (end !== 'SIGKILL') throw new Error(`the child ended by itself (${end}): ${child.errors()}`)

    for (const line of child.lines) {
      const [word, number, index, hash] = line.split(' ')
      const partition = Number(number)
      if (word === 'ack') {
        known.set(partition, { index: Number(index), hash: String(hash) })
        acknowledged += 1
      }
      const before = known.get(partition)
      // From here on the entries from `index` may or may not be there, until the next acknowledgement.
      if (word === 'cut' && before !== undefined && before.index >= Number(index)) {
        known.set(partition, { index: Number(index) - 1, hash: '' })
      }
    }

    const store = await openSqliteStore({ path })
    try {
      const recovered = new Map(store.recover().map(found => [found.partition, found]))
      for (let partition = 1; partition <= partitions; partition += 1) {
        const { lastIndex = 0, hardState } = recovered.get(partition) ?? {}
        const wanted = known.get(partition) ?? { index: 0, hash: '' }
        const where = `round ${round}, partition ${partition}`
        if (lastIndex < wanted.index)
          t.fail(`${where}: ${wanted.index} was acknowledged, ${lastIndex} is there`)
        const hash = Buffer.from(store.log(partition).hash(wanted.index) ?? []).toString('hex')
        if (wanted.hash !== '' && hash !== wanted.hash) t.fail(`${where}: entry ${wanted.index} is another`)
        const fault = verifyWhole(partition, lastIndex)
        if (fault !== null) t.fail(`${where}: entry ${fault.index}: ${fault.reason}`)
        if ((hardState?.commit ?? 0) > lastIndex) t.fail(`${where}: committed beyond the log`)
        if (lastIndex > 0) t.equal(store.settings().get(`last-${partition}`), String(lastIndex), where)
        checkSequences(partition, lastIndex)
      }
    } finally {
      await store.close()
    }

    function verifyWhole(partition: number, throughIndex: number) {
      const steps = verifyLog(store.log(partition), { throughIndex })
      for (let step = steps.next(); ; step = steps.next()) if (step.done === true) return step.value
    }

    function checkSequences(partition: number, throughIndex: number): void {
      const next = new Map<string, number>()
      for (const event of store.readPartition(partition, { afterIndex: 0, throughIndex, limit: 1e9 })
        .events) {
        const wanted = next.get(event.aggregateId) ?? 1
        if (event.sequence !== wanted) {
          t.fail(`partition ${partition}: ${event.aggregateId} has ${event.sequence}, not ${wanted}`)
        }
        next.set(event.aggregateId, event.sequence + 1)
      }
    }
  }
  // Each round that is not early sees one at least; a slow disk may allow no more.
  t.ok(acknowledged > rounds / 3, `${acknowledged} writes were acknowledged`)
})

t.test(`kills while the WAL is checkpointed lose nothing, either (SEED=${seed})`, async t => {
  const random = createRandom(seed)
  const path = join(t.testdir(), 'glyn.db')
  for (let round = 1; round <= 2; round += 1) {
    const child = runChild('write-on.ts', { arguments: [path, '1000', String(1024 * 1024)] })
    // The first checkpoint begins after 62 or 63 writes.
    const writes = 61 + Math.floor(random() * 12)
    child.process.stdout?.on('data', () => {
      if (child.lines.length >= writes) child.process.kill('SIGKILL')
    })
    t.equal(await child.ended, 'SIGKILL', child.errors())
    const reader = openStoreReader(path)
    const number = Number(reader.settings().get('number'))
    const acknowledged = child.lines.length
    t.ok(number === acknowledged || number === acknowledged + 1, `${number} of ${acknowledged} are there`)
    t.equal(reader.settings().get('filler'), filler(number, 1024 * 1024))
    t.strictSame(reader.check(), [])
    reader.close()
  }
})

t.test(`kills while entries move into blocks leave each of them in one place (SEED=${seed})`, async t => {
  const random = createRandom(seed)
  const path = join(t.testdir(), 'glyn.db')
  const chains = [1, 2, 3].map(partition => createChain({ partition }))
  const writer = openSqliteWriter(path)
  allowBlocks(writer)
  const writes = chains.map((chain, place) => {
    for (let number = 0; number < 500; number += 1)
      chain.command(`${place}-${number % 7}`, { events: 1 + (number % 3) })
    const hardState = { term: 1, vote: null, commit: chain.entries.length }
    return { partition: place + 1, hardState, truncateFrom: null, entries: chain.entries }
  })
  writer.commit({ writes, snapshots: [], settings: [] })
  while (writer.foldStep(1));
  writer.close()

  const found: number[] = []
  let end: number | string = 'SIGKILL'
  for (let round = 1; round <= 6 && end === 'SIGKILL'; round += 1) {
    const child = runChild('pack-until-killed.ts', { arguments: [path] })
    await Promise.any([child.line('packed'), child.line('done')])
    setTimeout(() => child.process.kill('SIGKILL'), random() * 60)
    end = await child.ended
    const connection = openReadConnection(path)
    const reader = createSqliteReader(connection, path)
    for (const [place, chain] of chains.entries()) {
      const entries = reader.log(place + 1).entries(1, 999, 1e9)
      if (!isDeepStrictEqual(entries, chain.entries))
        t.fail(`round ${round}, partition ${place + 1}: other entries`)
    }
    const rows = connection.prepare('select count(*) from log').pluck().get()
    const events = connection.prepare('select sum(last_idx - first_idx + 1) from blocks').pluck().get()
    found.push(Number(events))
    if (connection.prepare('pragma integrity_check').pluck().get() !== 'ok')
      t.fail(`round ${round}: ${rows} rows`)
    connection.close()
  }
  t.ok(new Set(found).size > 2, `entries in blocks after each kill: ${found}`)
})
