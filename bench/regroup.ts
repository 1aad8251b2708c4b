// Measures `restore --regroup` against a plain restore of the same backup, and how it grows with the history.
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { executable } from '../test/support/executable.ts'
import { type Shop, shopFile, startShop } from './aged/shop-node.ts'
import { perStep } from './aged/workload.ts'
import { fillOrders, writeConfig } from './fill-orders.ts'
import { measureCommand } from './measure-command.ts'
import { atMost, formatCount, inMegabytes, inSeconds, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

/** Does nothing if the shop's folder has the backup. */
async function backUp(shop: Shop): Promise<string> {
  const file = join(shop.folder, 'shop.backup')
  if (existsSync(file)) return file
  await fillOrders(shop)
  const node = await startShop(shop, { config: writeConfig(shop) })
  await measureCommand('backup', file, '--data-dir', join(shop.folder, 'data'))
  await node.signal('SIGTERM')
  return file
}

await runPart(async ({ regroupEvents, folder, historyFolder }, cleanUp) => {
  const dataDir = join(folder, 'restored')
  async function restore(file: string, ...flags: readonly string[]) {
    const { stdout, ...measured } = await measureCommand(
      'restore',
      file,
      '--data-dir',
      dataDir,
      '--json',
      ...flags,
    )
    rmSync(dataDir, { recursive: true })
    return { ...measured, report: JSON.parse(stdout) }
  }

  const rows: Row[] = []
  let first: { readonly secondsPerEvent: number; readonly bytes: number } | undefined
  for (const size of regroupEvents) {
    const steps = Math.ceil(size / perStep.events)
    const shop: Shop = {
      folder: join(historyFolder ?? folder, `orders-${size}`),
      steps,
      executable,
      commands: 0,
      cleanUp,
    }
    const file = await backUp(shop)
    const config = writeConfig({ ...shop, folder })
    writeFileSync(
      join(config, 'aggregates/order.ts'),
      shopFile('aggregates/order.ts').replace("type: 'order',", "type: 'order', grouped: 'shop',"),
    )
    const unchanged = first === undefined ? await restore(file) : undefined
    const { seconds, bytes, report } = await restore(file, '--regroup', config, '--partitions', '16')
    const { eventsPerPartition, changedGroups } = report.regrouped
    const moved = eventsPerPartition.reduce((sum: number, count: number) => sum + count)
    if (moved !== report.events || changedGroups.length !== 1)
      throw new Error(`the regrouping has another result: ${JSON.stringify(report.regrouped)}`)
    first ??= { secondsPerEvent: seconds / moved, bytes }
    const ratios =
      unchanged === undefined
        ? {
            'time per event ÷ that of the first history': atMost(
              1.3,
              plain(seconds / moved / first.secondsPerEvent),
            ),
            'memory ÷ that of the first history': atMost(1.5, plain(bytes / first.bytes)),
          }
        : {
            'plain restore': inSeconds(unchanged.seconds),
            'ratio of the times': {
              ...atMost(1.1, plain(seconds / unchanged.seconds)),
              required: { max: 1.5 },
            },
          }
    rows.push(
      row('regroup', `${formatCount(moved)} events`, {
        time: inSeconds(seconds),
        memory: inMegabytes(bytes),
        ...ratios,
      }),
    )
  }
  return rows
})
