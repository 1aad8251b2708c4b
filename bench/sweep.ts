// Times every operation of the API and every command at two sizes, through each interface, and lists the worst growth first.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { atMost, inMegabytes, inMs, plain, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { cases } from './sweep/cases.ts'
import type { Cost } from './sweep/measure-size.ts'

const factor = 10
/** This is added to both costs of a ratio, so that the noise of a cheap call does not count as growth. */
const noiseMs = 2

await runPart(async ({ folder, sweepLoans, chosenCases }, cleanUp) => {
  const stop = new AbortController()
  cleanUp(() => stop.abort())
  const failedSizes: number[] = []
  /** Each size has its own process, so that neither inherits compiled code or memory. */
  async function costsAt(loans: number): Promise<readonly Cost[]> {
    const own = join(folder, `${loans}`)
    mkdirSync(own)
    const argv = [
      '--expose-gc',
      join(import.meta.dirname, 'sweep/measure-size.ts'),
      own,
      `${loans}`,
      ...chosenCases,
    ]
    const child = spawn(process.execPath, argv, { stdio: ['ignore', 'pipe', 'inherit'], signal: stop.signal })
    const costs: Cost[] = []
    createInterface({ input: child.stdout }).on('line', line => {
      const cost = JSON.parse(line) as Cost
      costs.push(cost)
      process.stderr.write(`${loans} loans: ${cost.name} (${cost.through}): ${cost.cpuMs.toFixed(1)} ms\n`)
    })
    const [code] = await once(child, 'close')
    if (code !== 0) failedSizes.push(loans)
    return costs
  }
  const usual = await costsAt(sweepLoans)
  const large = await costsAt(factor * sweepLoans)
  if (failedSizes.length > 0) throw new Error(`cases have failed with ${failedSizes.join(' and ')} loans`)
  const pairs = usual.map((small, at) => ({ small, big: large[at] as Cost }))
  const lines = [...Map.groupBy(pairs, ({ small }) => small.name)].map(([name, ofCase]) => {
    const allowed = cases[name]?.grows ? factor : 1
    const ratios = ofCase.map(({ small, big }) => (big.cpuMs + noiseMs) / (small.cpuMs + noiseMs))
    const growth = Math.max(...ratios) / allowed
    const times = ofCase.flatMap(({ small, big }) => [
      [small.through, inMs(small.cpuMs)],
      [`${small.through} × ${factor}`, inMs(big.cpuMs)],
    ])
    const peakOf = (size: 'small' | 'big') =>
      inMegabytes(Math.max(...ofCase.map(pair => pair[size].peakBytes)))
    const figures = {
      'growth ÷ that of the job': atMost(2, plain(growth)),
      'peak memory': peakOf('small'),
      [`peak memory × ${factor}`]: peakOf('big'),
      ...Object.fromEntries(times),
    }
    return { growth, row: row('sweep', name, figures) }
  })
  return lines.sort((a, b) => b.growth - a.growth).map(line => line.row)
})
