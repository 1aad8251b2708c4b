// `node test/released/record-archive.ts <release>` records a node with old history, using the code of that release (0.4.0 or later):
// offloaded blocks, local blocks and plain rows, with the archive and the key copy. `released-archive.system.ts` opens all of it.
// Run it after `record.ts`, which empties the folder of the release.
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import Database from 'better-sqlite3'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import type { NodeOptions } from '../../src/options/node-options.ts'
import { createWorkplace, eventually, repository } from '../e2e/real-node.ts'
import { checkOut, lastRelease } from './check-out.ts'
import { observeHistory } from './observe-history.ts'

const release = process.argv[2] ?? lastRelease
const target = join(repository, 'test/released', release, 'history')
const workplace = createWorkplace()
const checkout = checkOut(release)
const pathOf = (name: string): string => join(workplace.folder, name)
const { startNode } = (await import(
  join(checkout.folder, 'src/node/start-node.ts')
)) as typeof import('../../src/node/start-node.ts')

/** Small blocks and short intervals keep the recording small. They do not change any format. */
const start = (options: Partial<NodeOptions>): Promise<GlynNode> =>
  startNode(
    {
      topic: 'bank_events',
      name: 'one',
      partitions: 2,
      dataDirectory: pathOf('node'),
      configDirectory: pathOf('config'),
      archive: pathToFileURL(pathOf('archive')).href,
      keysTo: pathToFileURL(pathOf('keys')).href,
      compressAfter: 5,
      ...options,
    },
    { blocks: { charactersMin: 1000 }, archiveEveryMs: 500, newestEntries: 4 },
  )

function count(table: string): number {
  const database = new Database(pathOf('node/glyn.db'), { readonly: true })
  const rows = Number(database.prepare(`select count(*) from ${table}`).pluck().get())
  database.close()
  return rows
}

/** Writes enough events for several blocks, and archives them. So few events are compressed only after a restart. */
async function fill(people: readonly string[]): Promise<void> {
  const node = await start({})
  for (const id of people) {
    await node.execute('person', id, { type: 'Register', data: { name: `${id} 𝄞` } })
    for (let visit = 0; visit < 6; visit += 1) await node.execute('person', id, { type: 'Visit', data: {} })
    const deposit = { type: 'Deposit', data: { amount: 5 } }
    for (let number = 0; number < 4; number += 1)
      await node.execute('account', id, deposit, { commandId: `deposit-${number}` })
  }
  await untilArchived(node)
  await node.close()
}

/** 0.4.0 copies keys only in a round without new events, so this waits for two rounds after the last event. */
async function untilArchived(node: GlynNode): Promise<void> {
  const isIdle = async (): Promise<boolean> => {
    const { queries, reactions } = await node.status()
    return [...queries, ...reactions].every(({ lag }) => lag === 0)
  }
  await eventually(isIdle, 'all readers have caught up')
  const laterMs = Date.now() + 1500
  await eventually(
    async () => Date.parse((await node.status()).archive?.completeUntil ?? '') > laterMs,
    'the archive is complete',
  )
}

try {
  cpSync(join(repository, 'test/released/config'), pathOf('config'), { recursive: true })
  for (const name of ['archive', 'keys']) mkdirSync(pathOf(name))

  await fill(['ann', 'bob', 'cat'])
  const offloading = await start({ keepLocalMs: 1, archiveAlone: true })
  await eventually(async () => count('archived_blocks') >= 2, 'blocks are offloaded')
  await offloading.close()

  await fill(['dan', 'eve', 'fay'])
  const node = await start({})
  await node.forget('person-bob')
  await node.deleteAggregate('person', 'eve')
  // The first reader of the global order turns it on, which writes to the logs.
  await observeHistory(node)
  await untilArchived(node)
  await eventually(async () => count('blocks') > count('archived_blocks'), 'some blocks are local')
  const expected = await observeHistory(node)
  await node.close()

  for (const name of ['lock', 'disk.reserve']) rmSync(pathOf(`node/${name}`), { force: true })
  rmSync(target, { recursive: true, force: true })
  for (const name of ['node', 'archive', 'keys'])
    cpSync(pathOf(name), join(target, name), { recursive: true })
  writeFileSync(join(target, 'expected.json'), `${JSON.stringify(expected, null, 2)}\n`)
} finally {
  await workplace.close()
  checkout.close()
}
