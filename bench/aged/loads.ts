// Commands to orders that are not in memory, on a newly started node. A load lasts until the queries have caught up.
// Its bytes are counted from the start of the warm-up, when nothing is pending, until all postponed work is done.
import { randomUUID } from 'node:crypto'
import { meanCpuMicros } from '../load/driver.ts'
import { summarize } from '../measure.ts'
import { type Figure, inMegabytes, inMicros, inMs, plain } from '../report/figures.ts'
import { finalBytes } from './final-bytes.ts'
import {
  type Cases,
  queriesCaughtUp,
  residentBytes,
  type Shop,
  type ShopNode,
  startSettled,
  storeBytes,
  writtenBytes,
} from './shop-node.ts'
import { orderId, payloadOf, perStep } from './workload.ts'

export const loadInFlight = 32
/** A prime, so that a load visits every order once before it repeats one. */
const stride = 104_729
const notes = Array.from({ length: 100 }, (_, number) => payloadOf(`note ${number}`))

/** Returns the latencies. */
export async function sendAll(count: number, send: () => Promise<unknown>): Promise<number[]> {
  const latencies: number[] = []
  let started = 0
  async function caller(): Promise<void> {
    while (started < count) {
      started += 1
      const sentMs = performance.now()
      await send()
      latencies.push(performance.now() - sentMs)
    }
  }
  await Promise.all(Array.from({ length: loadInFlight }, caller))
  return latencies
}

type LoadFigures = Record<
  | 'per second'
  | 'CPU time per command'
  | 'p99'
  | 'kB written per command'
  | 'of these to the store'
  | 'memory',
  Figure
>

export async function load(
  shop: Shop,
  { share = 1, hasReads = false, hasSlowDisk = false },
): Promise<LoadFigures> {
  const node = await startSettled(shop, { hasSlowDisk })
  const orders = shop.steps * perStep.orders
  let visited = 0
  async function send(): Promise<void> {
    visited += 1
    const id = orders === 0 ? randomUUID() : orderId((visited * stride) % orders)
    const outcome = await node.note(id, notes[visited % notes.length] ?? {})
    if (hasReads) await node.client.call(`/v1/queries/orders/get?id=${id}&after=${JSON.parse(outcome).token}`)
  }
  return await measureLoad(shop, node, { count: shop.commands * share, send, commandsEach: 1 })
}

/** Calls `send` `count` times, after a warm-up. Its p99 is that of a call, which sends `commandsEach` commands. */
export async function measureLoad(
  shop: Shop,
  node: ShopNode,
  {
    count,
    send,
    commandsEach,
  }: { readonly count: number; send(): Promise<void>; readonly commandsEach: number },
): Promise<LoadFigures> {
  const bytesBefore = { all: writtenBytes(node.pid()), store: storeBytes(node) }
  const warmUp = await sendAll(count / 3, send)
  await queriesCaughtUp(node)
  const microsBefore = meanCpuMicros([node.pid()])
  const startedMs = performance.now()
  const latencies = await sendAll(count, send)
  await queriesCaughtUp(node)
  const { perSecond, p99Ms } = summarize(loadInFlight, latencies, performance.now() - startedMs)
  const micros = meanCpuMicros([node.pid()]) - microsBefore
  const memory = residentBytes(node)
  const bytes = await finalBytes(shop, node)
  const commands = (warmUp.length + count) * commandsEach
  return {
    'per second': plain(perSecond * commandsEach),
    'CPU time per command': inMicros(micros / count / commandsEach),
    p99: inMs(p99Ms),
    'kB written per command': plain((bytes.all - bytesBefore.all) / commands / 1000),
    'of these to the store': plain((bytes.store - bytesBefore.store) / commands / 1000),
    memory: inMegabytes(memory),
  }
}

export const loads = {
  'cold commands': shop => load(shop, {}),
  'a read per write': shop => load(shop, { share: 1 / 2, hasReads: true }),
  'slow disk': shop => load(shop, { share: 3 / 8, hasSlowDisk: true }),
} satisfies Cases
