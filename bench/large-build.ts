// Measures how the build of a new query grows with the history. Seeding 10 million events through the API takes hours, so
// this part writes the shop's orders directly into the store, and the node runs no reader but the new query.
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { partitionOf } from '../src/core/partitions/partition-of.ts'
import type { Entry } from '../src/raft/entry.ts'
import { hashEntry } from '../src/store/hash-entry.ts'
import { encodeRecord } from '../src/store/record-codec.ts'
import { executable } from '../test/support/executable.ts'
import { measureCase } from './aged/measure-case.ts'
import { observe } from './aged/operations.ts'
import { queriesCaughtUp, type Shop, shopFile, startShop } from './aged/shop-node.ts'
import { commandIdOf, commandsOfStep, perStep, type ShopCommand } from './aged/workload.ts'
import { fillRows, readBeginnings } from './fill-history.ts'
import { partitions } from './nodes.ts'
import { formatCount, type Row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const firstTimeMs = 1_700_000_000_000
const stepsPerReport = 200
const orderEvents: Readonly<Record<string, string>> = {
  Place: 'Placed',
  Note: 'Noted',
  Pay: 'Paid',
  Confirm: 'Confirmed',
  Ship: 'Shipped',
  Deliver: 'Delivered',
}

function writeConfig({ folder }: Shop, ...queries: readonly string[]): string {
  const config = join(folder, 'config')
  for (const path of ['aggregates/order.ts', 'aggregates/ledger.ts', ...queries]) {
    mkdirSync(join(config, path, '..'), { recursive: true })
    writeFileSync(join(config, path), shopFile(path))
  }
  return config
}

/** Adds the confirmations of the process manager. Bookings stand in for the encrypted events of customers. */
const allCommandsOf = (step: number): ShopCommand[] =>
  commandsOfStep(step).flatMap(one => {
    if (one.type !== 'order') return [{ ...one, type: 'ledger', id: `step-${step}` }]
    if (one.command !== 'Pay') return [one]
    return [
      one,
      { ...one, command: 'Confirm', commandId: commandIdOf(one.id, 'Confirm'), data: { amount: 100 } },
    ]
  })

/** Does nothing if the shop's folder has the complete history. */
async function fill(shop: Shop): Promise<void> {
  const marker = join(shop.folder, 'complete')
  if (existsSync(marker)) return
  rmSync(shop.folder, { recursive: true, force: true })
  await (await startShop(shop, { config: writeConfig(shop) })).signal('SIGTERM')
  const path = join(shop.folder, 'data/glyn.db')
  const lastEntries = new Map([...(await readBeginnings(path))].map(([id, entries]) => [id, entries.at(-1)]))
  const target = fillRows(path)
  for (let step = 0; step < shop.steps; step += 1) {
    if (step % stepsPerReport === 0)
      process.stderr.write(`wrote ${formatCount(step * perStep.events)} events\n`)
    const sequences = new Map<string, number>()
    for (const [number, { type, id, command, commandId, data }] of allCommandsOf(step).entries()) {
      const partition = partitionOf({ type, id }, partitions)
      const last = lastEntries.get(partition)
      if (last === undefined) throw new Error('a partition of the new node has no entries')
      const firstSequence = (sequences.get(id) ?? 0) + 1
      sequences.set(id, firstSequence)
      const payload = encodeRecord({
        aggregate: { type, id },
        commandId,
        firstSequence,
        timeMs: firstTimeMs + step * perStep.events + number,
        metadata: '{}',
        events: [{ type: orderEvents[command] ?? 'Booked', version: 1, data: JSON.stringify(data) }],
      })
      const draft: Omit<Entry, 'hash'> = { index: last.index + 1, term: last.term, kind: 'command', payload }
      const entry = { ...draft, hash: hashEntry(last.hash, draft) }
      lastEntries.set(partition, entry)
      target.begin(partition, [])
      target.add([entry])
    }
  }
  target.finish()
  writeFileSync(marker, '')
}

async function measure(shop: Shop): Promise<Row['figures']> {
  const node = await startShop(shop, { config: writeConfig(shop, 'queries/orders.ts') })
  return await observe(node, shop, () => queriesCaughtUp(node, ['orders']))
}

await runPart(async ({ largeBuildEvents, folder, historyFolder, otherPackage }, cleanUp) => {
  const other = otherPackage === null ? null : join(otherPackage, 'bin/glyn-node.js')
  const rows: Row[] = []
  for (const events of largeBuildEvents) {
    const shop: Shop = {
      folder: join(historyFolder ?? folder, `orders-${events}`),
      steps: Math.ceil(events / perStep.events),
      executable: other ?? executable,
      commands: 0,
      cleanUp,
    }
    await fill(shop)
    rows.push(
      ...(await measureCase({ table: 'large-build', name: 'orders', measure }, shop, { folder, other })),
    )
  }
  return rows
})
