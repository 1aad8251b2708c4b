// Estimates what more machines give, from the CPU time that a command costs the busiest node of a cluster on this machine.
// One node runs beside every size, as does the other checkout. README.md has the method and its limits.
import { join } from 'node:path'
import { executable } from '../test/support/executable.ts'
import { type Figure, inMicros, plain, type Row, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import { type Sample, type Summary, summarize } from './scale-out/estimate.ts'
import {
  firstClockFactor,
  type MeasuredCluster,
  startMeasuredCluster,
  type Target,
} from './scale-out/measured-cluster.ts'
import type { BenchSettings } from './settings.ts'

const targetsOf = (size: number): readonly Target[] => (size === 1 ? ['leaders'] : ['leaders', 'any'])
const labelOf = (size: number, target: Target): string =>
  size === 1 ? '1 node' : `${size} nodes, to ${target === 'any' ? 'any node' : 'the leaders'}`

/**
 * Loads all clusters at once and without a rest. They then share the machine's changes of speed, keep their compiled code,
 * and save no gossip budget. Returns the samples of each target, by cluster.
 */
async function loadTogether(
  clusters: readonly MeasuredCluster[],
  size: number,
  settings: BenchSettings,
): Promise<ReadonlyMap<Target, readonly Sample[][]>> {
  const nodes = clusters.reduce((sum, cluster) => sum + cluster.size, 0)
  const durationMs = settings.durationMs * Math.max(2, nodes / 2)
  // How much slower the nodes run here than on separate machines. Their clocks are slowed by that factor, or heartbeats
  // and gossip would weigh too much.
  let factor = firstClockFactor(nodes)
  const sampleAll = (target: Target): Promise<Sample[]> =>
    Promise.all(clusters.map(cluster => cluster.sample(target, factor, durationMs)))

  // Compilers count calls, so the warm-up is a number of commands for each node.
  for (let count = 0; count < settings.scaleOut.warmUpCommands * Math.max(3, size); )
    for (const target of targetsOf(size)) {
      const own = (await sampleAll(target)).slice(0, 1)
      const { estimate, perSecond } = summarize(own)
      factor = Math.max(1, Math.sqrt((factor * estimate) / perSecond))
      count += own[0]?.count ?? 0
    }

  const runs = new Map(targetsOf(size).map(target => [target, clusters.map((): Sample[] => [])]))
  for (const [target, samples] of runs)
    for (let turn = 0; turn <= settings.samples; turn += 1)
      for (const [index, sample] of (await sampleAll(target)).entries()) samples[index]?.push(sample)
  return runs
}

const costsOf = ({ bytes, frames, syncs, busiestThreadMicros }: Summary): Record<string, Figure> => ({
  bytes: plain(bytes),
  frames: plain(frames),
  syncs: plain(syncs),
  'busiest thread': inMicros(busiestThreadMicros),
})

function compare(size: number, target: Target, own: Summary, other: Summary): Row[] {
  const label = labelOf(size, target)
  const bounds = size > 3 ? { required: { min: 1.25 }, goal: { min: 2.5 } } : { goal: { min: 1.5 } }
  return [
    row('scale-out-other', label, costsOf(other)),
    row('scale-out-ratios', label, {
      estimate: { ...plain(own.estimate / other.estimate), ...bounds },
      ...(size > 1 && {
        bytes: {
          ...plain(own.bytes / other.bytes),
          ...(size === 9 && { required: { max: 0.4 }, goal: { max: 0.2 } }),
        },
        frames: plain(own.frames / other.frames),
      }),
      syncs: plain(own.syncs / other.syncs),
    }),
  ]
}

interface Sides {
  readonly own: MeasuredCluster
  readonly other: MeasuredCluster | undefined
  readonly ring: MeasuredCluster | undefined
  readonly single: MeasuredCluster
}

async function measureSize({ own, other, ring, single }: Sides, settings: BenchSettings): Promise<Row[]> {
  const { size } = own
  const clusters = [...new Set([own, other, ring, single])].filter(cluster => cluster !== undefined)
  const runs = await loadTogether(clusters, size, settings)
  const rows = [...runs].flatMap(([target, samples]) => {
    const of = (cluster: MeasuredCluster): Summary => summarize(samples[clusters.indexOf(cluster)] ?? [])
    const rowOf = (cluster: MeasuredCluster, suffix: string): Row =>
      row('scale-out', labelOf(size, target) + suffix, {
        ...costsOf(of(cluster)),
        'estimated capacity': plain(of(cluster).estimate / of(single).estimate),
      })
    return [
      rowOf(own, ''),
      ...(ring === undefined ? [] : [rowOf(ring, ', on a ring')]),
      ...(other === undefined ? [] : compare(size, target, of(own), of(other))),
    ]
  })
  for (const cluster of clusters) if (cluster !== single) await cluster.verify()
  return rows
}

await runPart(async (settings, cleanUp) => {
  const { otherPackage, scaleOut } = settings
  const rows: Row[] = []
  let single: MeasuredCluster | undefined
  for (const size of scaleOut.sizes) {
    process.stderr.write(`scale-out: clusters of ${size} …\n`)
    const scope = createScope(cleanUp)
    const start = (name: string, program: string, ending = scope.cleanUp): Promise<MeasuredCluster> =>
      startMeasuredCluster(
        {
          folder: join(settings.folder, `${name}${size}`),
          size,
          executable: program,
          onRing: name === 'ring',
        },
        settings,
        ending,
      )
    // The first size is one node, which stays.
    const own = await start('own', executable, single === undefined ? cleanUp : scope.cleanUp)
    single ??= own
    const other =
      otherPackage === null ? undefined : await start('other', join(otherPackage, 'bin/glyn-node.js'))
    const ring = size > 3 ? await start('ring', executable) : undefined
    rows.push(...(await measureSize({ own, other, ring, single }, settings)))
    await scope.end()
  }
  await single?.verify()
  return rows
})
