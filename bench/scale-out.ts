// Estimates what more machines give, from the CPU time that a command costs the busiest node of a cluster on this machine.
// One node takes turns with every size, as does the other checkout. README.md has the method and its limits.
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { executable } from '../test/support/executable.ts'
import { type Figure, inMicros, plain, type Row, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import { type Sample, type Summary, summarize } from './scale-out/estimate.ts'
import { type MeasuredCluster, startMeasuredCluster, type Target } from './scale-out/measured-cluster.ts'
import type { BenchSettings } from './settings.ts'

const targetsOf = (size: number): readonly Target[] => (size === 1 ? ['leaders'] : ['leaders', 'any'])
const labelOf = (size: number, target: Target): string =>
  size === 1 ? '1 node' : `${size} nodes, to ${target === 'any' ? 'any node' : 'the leaders'}`

/**
 * Compilers count calls, so each node gets the same number of commands. Returns how much slower the clusters run here than
 * on separate machines. Their clocks are slowed by that factor, or heartbeats and gossip would weigh too much.
 */
async function warmUp(clusters: readonly MeasuredCluster[], size: number, commands: number): Promise<number> {
  let factor = Math.max(1, (1.5 * size) / availableParallelism())
  for (let count = 0; count < commands * Math.max(3, size) * clusters.length; )
    for (const target of targetsOf(size))
      for (const cluster of clusters) {
        const sample = await cluster.sample(target, factor, { drains: false })
        const { estimate, perSecond } = summarize([sample])
        factor = Math.max(1, Math.sqrt((factor * estimate) / perSecond))
        count += sample.count
      }
  return factor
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

async function measureSize(
  size: number,
  [own, other]: readonly MeasuredCluster[],
  single: MeasuredCluster,
  settings: BenchSettings,
): Promise<Row[]> {
  const sides = [own, other].filter(side => side !== undefined)
  const factor = await warmUp(sides, size, settings.scaleOut.warmUpCommands)
  const runs = targetsOf(size).map(target => ({ target, samples: sides.map((): Sample[] => []) }))
  const ofSingle: Sample[] = []
  for (let turn = 0; turn <= settings.samples; turn += 1) {
    const order = turn % 2 === 0 ? [...sides.entries()] : [...sides.entries()].reverse()
    for (const { target, samples } of runs)
      for (const [index, side] of order) samples[index]?.push(await side.sample(target, factor))
    if (size > 1) ofSingle.push(await single.sample('leaders', 1))
  }
  return runs.flatMap(({ target, samples }) => {
    const [ours, theirs] = samples.map(summarize)
    if (ours === undefined) return []
    const capacity = size === 1 ? 1 : ours.estimate / summarize(ofSingle).estimate
    return [
      row('scale-out', labelOf(size, target), { ...costsOf(ours), 'estimated capacity': plain(capacity) }),
      ...(theirs === undefined ? [] : compare(size, target, ours, theirs)),
    ]
  })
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
        { folder: join(settings.folder, `${name}${size}`), size, executable: program },
        settings,
        ending,
      )
    // The first size is one node, which stays.
    const own = await start('own', executable, single === undefined ? cleanUp : scope.cleanUp)
    single ??= own
    const sides =
      otherPackage === null ? [own] : [own, await start('other', join(otherPackage, 'bin/glyn-node.js'))]
    rows.push(...(await measureSize(size, sides, single, settings)))
    for (const side of sides) if (side !== single) await side.verify()
    await scope.end()
  }
  await single?.verify()
  return rows
})
