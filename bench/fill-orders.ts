// Writes the shop's orders directly into a store. Seeding 10 million events through the API takes hours.
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { partitionOf } from '../src/core/partitions/partition-of.ts'
import type { Entry } from '../src/raft/entry.ts'
import { hashEntry } from '../src/store/hash-entry.ts'
import { encodeRecord } from '../src/store/record-codec.ts'
import { type Shop, shopFile, startShop } from './aged/shop-node.ts'
import { commandIdOf, commandsOfStep, perStep, type ShopCommand } from './aged/workload.ts'
import { fillRows, readBeginnings } from './fill-history.ts'
import { partitions } from './nodes.ts'
import { formatCount } from './report/figures.ts'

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

export function writeConfig({ folder }: Shop, ...queries: readonly string[]): string {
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
export async function fillOrders(shop: Shop): Promise<void> {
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
