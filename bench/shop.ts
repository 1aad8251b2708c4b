// Measures what sizing needs to know about a realistic application with a history: commands beside those to an empty
// shop, bulk copies beside a copy of the files, and disk space. The part `aged` has more cases and larger sizes.
import { execFileSync } from 'node:child_process'
import { cpSync, globSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { executable } from '../test/support/executable.ts'
import { copies } from './aged/copies.ts'
import { loads } from './aged/loads.ts'
import { onCopy } from './aged/measure-case.ts'
import { seed } from './aged/seed.ts'
import { runCli, type Shop, startSettled } from './aged/shop-node.ts'
import { wholeOrders } from './aged/whole-orders.ts'
import { perStep } from './aged/workload.ts'
import { formatCount, inSeconds, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

async function secondsOf(work: () => unknown): Promise<number> {
  const startedMs = performance.now()
  await work()
  return (performance.now() - startedMs) / 1000
}

/** Each resolves with its seconds. */
const bulkWork: Readonly<Record<string, (shop: Shop) => Promise<number>>> = {
  'copying the files, for comparison': ({ folder }) =>
    secondsOf(() => {
      cpSync(join(folder, 'data'), join(folder, 'plain-copy'), { recursive: true })
      execFileSync('sync', ['-f', folder])
    }),
  '`backup`': async shop => (await copies['idle backup'](shop)).time.value,
  '`restore`': async shop => (await copies.restore(shop)).time.value,
  '`queries rebuild orders`': async shop => {
    await startSettled(shop)
    return await secondsOf(() => runCli(shop, 'queries', 'rebuild', 'orders', '--data-dir', 'data'))
  },
  'two nodes join, and build their read models': async shop => (await copies.join(shop)).time.value,
}

const bytesOf = ({ folder }: Shop, ...patterns: readonly string[]): number =>
  globSync(patterns.map(pattern => join(folder, 'data', pattern)))
    .map(path => statSync(path))
    .reduce((sum, file) => sum + (file.isFile() ? file.size : 0), 0)

await runPart(async ({ aged: { commands }, shopEvents, folder }, cleanUp) => {
  async function seeded(steps: number): Promise<Shop> {
    const shop = { folder: join(folder, `shop-${steps}`), steps, executable, commands, cleanUp }
    await seed(shop)
    return shop
  }
  const empty = await seeded(0)
  const aged = await seeded(Math.ceil(shopEvents / perStep.events))
  const events = aged.steps * perStep.events
  const size = `${formatCount(events)} events`

  const rows: Row[] = []
  let emptyRate: number | undefined
  for (const [label, shop, measure] of [
    ['empty', empty, loads['cold commands']],
    [size, aged, loads['cold commands']],
    [`${size}, a read per write`, aged, loads['a read per write']],
    [`${size}, slow disk`, aged, loads['slow disk']],
  ] as const) {
    const figures = await onCopy(shop, folder, measure)
    const rate = figures['per second'].value
    emptyRate ??= rate
    rows.push(row('shop', label, { ...figures, '÷ empty': plain(rate / emptyRate) }))
  }
  // Its commands do other work, so their rate is not set against the empty shop's.
  rows.push(row('shop', `${size}, whole orders`, await onCopy(aged, folder, wholeOrders)))
  for (const [label, measure] of Object.entries(bulkWork)) {
    const seconds = await onCopy(aged, folder, measure)
    const figures = { [`time for ${size}`]: inSeconds(seconds), 'events per second': plain(events / seconds) }
    rows.push(row('shop-copies', label, figures))
  }
  const perEvent = (...patterns: readonly string[]) => ({
    'bytes per event': plain(bytesOf(aged, ...patterns) / events),
  })
  return [
    ...rows,
    row('history', 'the shop', perEvent('glyn.db*')),
    row('history', 'the shop, with its read models', perEvent('glyn.db*', 'queries/**')),
  ]
})
