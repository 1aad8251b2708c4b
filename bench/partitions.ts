// Measures what the number of partitions changes on three nodes: idle cost, throughput, and the length of a position token.
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createDriver } from './load/driver.ts'
import { type HttpCluster, startHttpCluster } from './load/glyn-bank.ts'
import { usageOf } from './nodes.ts'
import { formatCount, inMegabytes, inPercent, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const nodes = 3
const inFlight = 256

await runPart(async (settings, cleanUp) => {
  const { counts, restMs } = settings.partitions
  // All clusters run side by side, so that they share the rest period. The largest needs the most rest, and starts first.
  const clusters: (HttpCluster & { readonly label: string })[] = []
  for (const partitions of counts.toReversed()) {
    const options = { nodes, partitions, queries: ['balance.ts'] }
    const cluster = await startHttpCluster(join(settings.folder, `${partitions}`), cleanUp, options)
    clusters.unshift({ ...cluster, label: formatCount(partitions) })
  }
  await sleep(restMs)

  const idleMs = 5 * settings.durationMs
  const idle = await Promise.all(
    clusters.map(async cluster => {
      const before = await usageOf(cluster.nodes)
      await sleep(idleMs)
      const after = await usageOf(cluster.nodes)
      return row('partitions', cluster.label, {
        'share of a core, idle node': inPercent(
          ((after.cpuSeconds - before.cpuSeconds) * 1000) / idleMs / nodes,
        ),
        'memory, idle node': inMegabytes(after.memoryBytes / nodes),
      })
    }),
  )

  const loaded: Row[] = []
  let firstRate: number | undefined
  for (const { label, bank, control } of clusters) {
    const driver = createDriver(bank, settings)
    await driver.warmUp(1.5 * settings.compileMs)
    for (const { perSecond } of await driver.measure({ loads: [inFlight] })) {
      const token = await control.heads()
      firstRate ??= perSecond
      loaded.push(
        row('partitions', label, {
          'commands per second': plain(perSecond),
          'rate ÷ one partition': plain(perSecond / firstRate),
          'characters of a token for all partitions': plain(token.length),
        }),
      )
    }
    await driver.verify()
  }
  return [...loaded, ...idle]
})
