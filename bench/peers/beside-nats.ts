// Measures one and three nodes of glyn-node and of NATS JetStream in one run, with the workload of the comparison.
import { join } from 'node:path'
import { measureBank, type Sample } from '../load/driver.ts'
import { startHttpCluster } from '../load/glyn-bank.ts'
import { labels } from '../report/labels.ts'
import { createScope } from '../run-part.ts'
import type { BenchSettings, CleanUp } from '../settings.ts'
import { measureNats } from './nats-bank.ts'

const clusters = [
  { label: labels.oneNode, nodes: 1, warmUps: 1 },
  { label: labels.threeNodes, nodes: 3, warmUps: 2 },
]

/** Resolves with the label and the samples of each cluster. */
export async function measureBesideNats(settings: BenchSettings, cleanUp: CleanUp): Promise<[string, Sample[]][]> {
  const ours = new Map<string, Sample[]>()
  for (const { label, nodes, warmUps } of clusters) {
    const scope = createScope(cleanUp)
    const options = { nodes, queries: ['balance.ts'] }
    const cluster = await startHttpCluster(join(settings.folder, `glyn-${nodes}`), scope.cleanUp, options)
    ours.set(label, await measureBank(cluster.bank, { ...settings, compileMs: warmUps * settings.compileMs }))
    await scope.end()
  }
  return [...ours, ...(await measureNats(settings, cleanUp))]
}
