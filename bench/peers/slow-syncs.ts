// Compares glyn-node with NATS JetStream on a disk that syncs like a cloud volume. The whole part runs under `delayedSyncs`.
import { join } from 'node:path'
import { syncDelayMs } from '../delayed-syncs.ts'
import { measureBank, rateRow, type Sample } from '../load/driver.ts'
import { startHttpCluster } from '../load/glyn-bank.ts'
import { fsyncRate } from '../machine.ts'
import { labels } from '../report/labels.ts'
import { createScope, runPart } from '../run-part.ts'
import { measureNats } from './nats-bank.ts'

const clusters = [
  { label: labels.oneNode, nodes: 1, warmUps: 1 },
  { label: labels.threeNodes, nodes: 3, warmUps: 2 },
]

await runPart(async (settings, cleanUp) => {
  if (fsyncRate(settings.folder) > 1000 / syncDelayMs) throw new Error('strace does not delay the syncs')
  const ours = new Map<string, Sample[]>()
  for (const { label, nodes, warmUps } of clusters) {
    const scope = createScope(cleanUp)
    const options = { nodes, queries: ['balance.ts'] }
    const { bank } = await startHttpCluster(join(settings.folder, `glyn-${nodes}`), scope.cleanUp, options)
    ours.set(label, await measureBank(bank, { ...settings, compileMs: warmUps * settings.compileMs }))
    await scope.end()
  }
  const all = [...ours, ...(await measureNats(settings, cleanUp))]
  return all.map(([label, samples]) => rateRow('slow-syncs', label, samples))
})
