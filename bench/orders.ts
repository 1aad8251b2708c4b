// Measures the CPU time of an order of `examples/orders`, including its process manager, its handler and its query.
// At a low rate, every step wakes the node's threads. At a high rate, many steps share that cost.

import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createControlClient } from '../src/client/control-client.ts'
import { atRate, measure } from './measure.ts'
import { eventually, processOf, startChildNode } from './nodes.ts'
import { inMs, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

interface Count {
  readonly status: string
  readonly orders: number
}

const articles = 200
const inFlight = 64
const example = fileURLToPath(new URL('../examples/orders/config', import.meta.url))

await runPart(async (settings, cleanUp) => {
  const { folder, compileMs, durationMs } = settings
  const config = join(folder, 'orders')
  cpSync(example, config, { recursive: true })
  const node = await startChildNode(folder, 'node', cleanUp, { config })
  const client = createControlClient({ socketPath: node.control })
  cleanUp(() => client.close())
  const execute = async (type: string, id: string, command: string, data: unknown): Promise<void> => {
    const outcome = await client.execute(type, id, { type: command, data }, { timeoutMs: 30_000 })
    if (outcome.type === 'rejected') throw new Error(`${command} for ${id}: ${outcome.message}`)
  }
  const sku = (number: number): string => `article-${number % articles}`
  for (let number = 0; number < articles; number += 1)
    await execute('stock', sku(number), 'Restock', { quantity: 1_000_000 })
  let placed = 0
  const order = async (): Promise<void> => {
    placed += 1
    const id = `order-${placed}`
    await execute('order', id, 'PlaceOrder', { sku: sku(placed), quantity: 1 })
    await execute('order', id, 'PayOrder', {})
  }
  const allConfirmed = (): Promise<void> =>
    eventually(`${placed} confirmed orders`, async () => {
      const counts = (await client.query('orders', 'count', {})) as readonly Count[]
      const confirmed = counts.find(({ status }) => status === 'confirmed')?.orders
      return confirmed === placed ? null : `${confirmed}`
    })
  /** Returns the CPU milliseconds per order, up to the confirmation of the last one. */
  const cost = async (work: () => Promise<unknown>): Promise<number> => {
    const [before, placedBefore] = [await processOf(node.control), placed]
    await work()
    await allConfirmed()
    const after = await processOf(node.control)
    return ((after.cpuSeconds - before.cpuSeconds) * 1000) / (placed - placedBefore)
  }
  await measure({ inFlight, warmUpMs: compileMs, durationMs: 0, send: order })
  await allConfirmed()
  const rows: Row[] = []
  const add = async (label: string, work: () => Promise<unknown>): Promise<void> => {
    const [startedMs, placedBefore] = [performance.now(), placed]
    const cpuMs = await cost(work)
    const perSecond = ((placed - placedBefore) * 1000) / (performance.now() - startedMs)
    rows.push(
      row('orders', label, { 'orders per second': plain(perSecond), 'CPU time per order': inMs(cpuMs) }),
    )
  }
  for (const perSecond of [20, 100])
    await add(`${perSecond} per second offered`, () =>
      atRate({ perSecond, durationMs: 4 * durationMs, send: order }),
    )
  await add(`${inFlight} in flight`, () =>
    measure({ inFlight, warmUpMs: 0, durationMs: 2 * durationMs, send: order }),
  )
  return rows
})
