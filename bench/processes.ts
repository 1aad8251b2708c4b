// Compares the process managers of this checkout with those of another one, on three nodes each. The clusters take short
// turns, so that a change in the machine's speed affects both.
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { atEvenRate, measure } from './measure.ts'
import { clientOf, eventually, ledAsWanted, settled, startChildNode, usageOf } from './nodes.ts'
import { type Figure, inMicros, inMs, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

/** An order has ended within this time, so that the next one finds the cluster idle. */
const orderIntervalMs = 100
const lightStepsPerSecond = 40
const inFlight = 32

const files = {
  'aggregates/tick.mjs': `export default { type: 'tick', emptyState: {}, handle: (_, command) => command, apply: state => state }`,
  'processes/relay.mjs': `import { defineProcess, send } from 'glyn-node'
  export default defineProcess({
    name: 'relay',
    filter: { aggregateTypes: ['tick'], eventTypes: ['Step', 'Count'] },
    correlate: ({ data }) => data.instance,
    emptyState: { count: 0 },
    react: ({ count }, { type, data }) => ({
      state: { count: count + 1 },
      do: type === 'Step' ? [send('tick', 'done-' + data.instance, { type: 'Done' })] : [],
    }),
  })`,
}

type Side = Awaited<ReturnType<typeof startSide>>

async function startSide(folder: string, example: string, executable: string | undefined, cleanUp: CleanUp) {
  const config = join(folder, 'config')
  mkdirSync(config, { recursive: true })
  for (const kind of ['aggregates', 'processes', 'queries'])
    cpSync(join(example, kind), join(config, kind), { recursive: true })
  for (const [name, source] of Object.entries(files)) writeFileSync(join(config, name), source)
  const first = await startChildNode(folder, 'node-1', cleanUp, { config, executable })
  const nodes = [first]
  for (const name of ['node-2', 'node-3'])
    nodes.push(
      await startChildNode(folder, name, cleanUp, { config, executable, bootstrap: first.addresses }),
    )
  const client = clientOf(first, cleanUp)
  await ledAsWanted(client)
  await settled(client, 3)

  let ids = 0
  async function execute(type: string, id: string, command: string, data: object): Promise<void> {
    const outcome = await client.execute(type, id, { type: command, data }, { timeoutMs: 60_000 })
    if (outcome.type === 'rejected') throw new Error(`${command} was rejected: ${outcome.message}`)
  }
  const tick = (type: string, instance = `i-${ids}`) => execute('tick', `t-${ids++}`, type, { instance })
  const caughtUp = () =>
    eventually('the process managers to catch up', async () => {
      const lagging = (await client.processes.list()).find(({ lag, isComplete }) => lag > 0 || !isComplete)
      return lagging === undefined ? null : `${lagging.name} lags by ${lagging.lag}`
    })
  await execute('stock', 'widget', 'Restock', { quantity: 1_000_000 })

  return {
    /** The mean time from placing an order until it is confirmed, without the slowest quarter. Its client pays at once. */
    async orderMs(durationMs: number): Promise<number> {
      const placedAtMs = new Map<string, number>()
      while (placedAtMs.size * orderIntervalMs < durationMs) {
        const [id, interval] = [`o-${ids++}`, sleep(orderIntervalMs)]
        placedAtMs.set(id, Date.now())
        await execute('order', id, 'PlaceOrder', { sku: 'widget', quantity: 1 })
        await execute('order', id, 'PayOrder', {})
        await interval
      }
      await caughtUp()
      const times: number[] = []
      for (const [id, atMs] of placedAtMs) {
        const confirmed = (await client.loadEvents('order', id)).find(({ type }) => type === 'OrderConfirmed')
        if (confirmed === undefined) throw new Error(`order ${id} was not confirmed`)
        times.push(Date.parse(confirmed.time) - atMs)
      }
      const usual = times.sort((a, b) => a - b).slice(0, Math.ceil(0.75 * times.length))
      return usual.reduce((sum, ms) => sum + ms) / usual.length
    },
    /** The CPU time of all nodes for a command, its event's step, and the command of that step. */
    async stepMicros(durationMs: number, isBusy: boolean): Promise<number> {
      const [before, idsBefore] = [await usageOf(nodes), ids]
      const send = () => tick('Step')
      if (isBusy) await measure({ inFlight, warmUpMs: 0, durationMs, send })
      else await atEvenRate({ perSecond: lightStepsPerSecond, durationMs, send })
      await sleep(orderIntervalMs)
      await caughtUp()
      return (((await usageOf(nodes)).cpuSeconds - before.cpuSeconds) * 1e6) / (ids - idsBefore)
    },
    async backlogPerSecond(events: number, instance?: string): Promise<number> {
      await client.processes.pause('relay')
      const endId = ids + events
      const write = async (): Promise<void> => {
        while (ids < endId) await tick('Count', instance)
      }
      await Promise.all(Array.from({ length: 8 * inFlight }, write))
      const beganMs = performance.now()
      await client.processes.resume('relay')
      await caughtUp()
      return (events * 1000) / (performance.now() - beganMs)
    },
  }
}

async function compareSides(
  [other, own]: readonly [Side, Side],
  { samples, durationMs }: BenchSettings,
): Promise<readonly Row[]> {
  /** The ratio is the median over pairs of adjacent turns. The side that goes first alternates. */
  async function compare(
    label: string,
    {
      pairs,
      unit,
      ...bounds
    }: { pairs: number; unit: (value: number) => Figure } & Pick<Figure, 'required' | 'goal'>,
    takeTurn: (side: Side) => Promise<number>,
  ): Promise<Row> {
    const turns: { ours: number; theirs: number }[] = []
    for (let pair = 0; pair < pairs; pair += 1) {
      const turn = { ours: 0, theirs: 0 }
      for (const side of pair % 2 === 0 ? [other, own] : [own, other])
        turn[side === own ? 'ours' : 'theirs'] = await takeTurn(side)
      turns.push(turn)
    }
    const { ours, theirs } = median(turns, turn => turn.ours / turn.theirs)
    return row('processes', label, {
      'the other checkout': unit(theirs),
      'this checkout': unit(ours),
      'this ÷ the other': { ...plain(ours / theirs), ...bounds },
    })
  }
  const pairs = 2 * samples - 1
  const cost = (max: number) => ({ pairs, required: { max }, goal: { max: 1 } })
  const rate = (min: number) => ({ pairs: samples, unit: plain, required: { min }, goal: { min: 1 } })
  const events = 2 * durationMs
  return [
    await compare('time of an order, until its confirmation', { ...cost(1.3), unit: inMs }, side =>
      side.orderMs(durationMs),
    ),
    await compare(
      `CPU time per step, at ${lightStepsPerSecond} per second`,
      { ...cost(1.25), unit: inMicros },
      side => side.stepMicros(durationMs / 2, false),
    ),
    await compare(`CPU time per step, with ${inFlight} in flight`, { ...cost(1.25), unit: inMicros }, side =>
      side.stepMicros(durationMs / 2, true),
    ),
    await compare('events per second from a backlog of many instances', rate(0.8), side =>
      side.backlogPerSecond(events),
    ),
    await compare('events per second from a backlog of one instance', rate(0.5), side =>
      side.backlogPerSecond(events, 'all'),
    ),
  ]
}

await runPart(async (settings, cleanUp) => {
  const { folder, otherCheckout, otherPackage, compileMs } = settings
  if (otherCheckout === null || otherPackage === null)
    throw new Error('this part needs --against <another checkout>')
  // The other checkout is usually the older one, and may not know the fields of this one's example.
  const example = join(otherCheckout, 'examples/orders/config')
  const sides = await Promise.all([
    startSide(join(folder, 'other'), example, join(otherPackage, 'bin/glyn-node.js'), cleanUp),
    startSide(join(folder, 'own'), example, undefined, cleanUp),
  ])
  await Promise.all(
    sides.map(side => side.stepMicros(compileMs, true).then(() => side.orderMs(compileMs / 2))),
  )
  return await compareSides(sides, settings)
})
