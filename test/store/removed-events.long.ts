// SIGKILL at random points while events are removed and blocks are written without them: an account is there whole, or gone, and nothing else is lost.
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import type { StoredEvent } from '../../src/core/events/record.ts'
import { checkBlockIndexes } from '../../src/store/sqlite/blocks/block-check.ts'
import { openReadConnection } from '../../src/store/sqlite/reader/sqlite-connection.ts'
import { createSqliteReader } from '../../src/store/sqlite/reader/sqlite-reader.ts'
import { openSqliteWriter } from '../../src/store/sqlite/writer/sqlite-writer.ts'
import { verifyLog } from '../../src/store/verify-log.ts'
import { seed } from '../support/seed.ts'
import { createChain } from './entries.ts'
import { allowBlocks } from './packed-store.ts'
import { createRandom } from './random.ts'
import { runChild } from './run-child.ts'

t.setTimeout(1_200_000)

const killsMin = 30
const accounts = 40
const entries = 1500
const all = { afterIndex: 0, throughIndex: 1e9, limit: 1e9 }
const byAccount = (events: readonly StoredEvent[]) => Map.groupBy(events, ({ aggregateId }) => aggregateId)

t.test(`${killsMin} kills leave each account whole or gone (SEED=${seed})`, async t => {
  const random = createRandom(seed)
  let kills = 0
  let amongRewrites = 0
  let lifeMsMax = 150
  for (let world = 1; kills < killsMin; world += 1) {
    const path = join(t.testdir(), `${world}.db`)
    const chains = [1, 2].map(partition => createChain({ partition }))
    const writer = openSqliteWriter(path, { packing: { newestEvents: 300, charactersMin: 1500 } })
    allowBlocks(writer)
    const writes = chains.map((chain, place) => {
      const idOf = (number: number): string =>
        `${number % accounts < 30 ? 'gone' : 'left'}-${place}-${number % accounts}`
      for (let number = 0; number < entries; number += 1)
        chain.command(idOf(Math.floor(random() * 1e6)), { events: 1 + (number % 3) })
      for (let number = 0; number < 30; number += 1) chain.command(idOf(number), { type: 'glyn.Removed' })
      const hardState = { term: 1, vote: null, commit: chain.entries.length }
      return { partition: place + 1, hardState, truncateFrom: null, entries: chain.entries }
    })
    writer.commit({ writes, snapshots: [], settings: [] })
    while (writer.foldStep(1) || writer.packStep());
    writer.close()
    const connection = openReadConnection(path)
    const before = [1, 2].map(partition =>
      byAccount(createSqliteReader(connection, path).readPartition(partition, all).events),
    )
    connection.close()
    const gone = before.flatMap((events, place) =>
      [...events]
        .filter(([id]) => id.startsWith('gone'))
        .map(([id, { length }]) => ({ partition: place + 1, id, throughSequence: length - 1 })),
    )
    const removed = new Set<string>()
    for (let isDone = false; !isDone;) {
      const child = runChild('./remove-until-killed.ts', { arguments: [path, JSON.stringify(gone)] })
      await Promise.any([child.line('removed'), child.line('done')])
      // Each child starts from the first account, so on a busy machine, a short life would rarely reach the last one.
      if (kills >= killsMin && amongRewrites > killsMin / 4) lifeMsMax *= 1.5
      const timer = setTimeout(() => child.process.kill('SIGKILL'), random() * lifeMsMax)
      const end = await child.ended
      clearTimeout(timer)
      if (end !== 'SIGKILL' && end !== 0)
        throw new Error(`the child ended by itself (${end}): ${child.errors()}`)
      isDone = child.lines.includes('done')
      if (!isDone) kills += 1
      for (const line of child.lines)
        if (line.startsWith('removed')) removed.add(line.slice('removed '.length))
      amongRewrites += look(`world ${world}, kill ${kills}`, isDone)
    }

    /** Returns 1 where blocks still had removed events. */
    function look(where: string, isDone: boolean): number {
      const connection = openReadConnection(path)
      try {
        const reader = createSqliteReader(connection, path)
        for (const [place, chain] of chains.entries()) {
          const partition = place + 1
          const events = byAccount(reader.readPartition(partition, all).events)
          for (const [id, whole] of before[place] ?? []) {
            const found = events.get(id)
            const isWhole = !removed.has(`${partition} ${id}`) && isDeepStrictEqual(found, whole)
            const isGone = id.startsWith('gone') && isDeepStrictEqual(found, whole.slice(-1))
            if (!isWhole && !isGone) t.fail(`${where}: ${id} has ${found?.length} of ${whole.length} events`)
            const [first] = whole
            const command = { partition, commandId: first?.commandId ?? '', throughIndex: 1e9 }
            if (reader.readCommand({ type: 'bank_account', id }, command).length === 0)
              t.fail(`${where}: the first command of ${id} is not known any more`)
          }
          const throughIndex = chain.entries.length
          if ([...verifyLog(reader.log(partition), { throughIndex })].at(-1) !== throughIndex)
            t.fail(`${where}: the chain of partition ${partition} is broken`)
        }
        const indexes = checkBlockIndexes(connection)
        let step = indexes.next()
        while (step.done !== true) step = indexes.next()
        if (step.value.length > 0) t.fail(`${where}: ${step.value[0]}`)
        if (connection.prepare('pragma integrity_check').pluck().get() !== 'ok') t.fail(`${where}: damaged`)
        const left = Number(
          connection.prepare('select count(*) from block_rewrites where is_due = 1').pluck().get(),
        )
        if (isDone) t.equal(left, 0, `${where}: all room is given back`)
        return Number(left > 0)
      } finally {
        connection.close()
      }
    }
  }
  t.ok(
    amongRewrites > killsMin / 4,
    `${amongRewrites} of ${kills} kills came while blocks had removed events`,
  )
})
