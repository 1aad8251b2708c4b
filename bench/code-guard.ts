// Measures what the time limit for application code costs. A node with the limit and one without take short turns, so that
// a change in the machine's speed affects both.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { type Bank, createDriver, warmUpTogether } from './load/driver.ts'
import { libraryBank, startHttpCluster } from './load/glyn-bank.ts'
import { startLibraryNode } from './nodes.ts'
import { atLeast, inFlightColumn, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

const rateRatioMin = 0.95

const setups: Record<string, (folder: string, cleanUp: CleanUp, seconds: number) => Promise<Bank>> = {
  'one node over HTTP': async (folder, cleanUp, seconds) =>
    (
      await startHttpCluster(folder, cleanUp, {
        nodes: 1,
        queries: [],
        flags: ['--code-timeout', `${seconds}s`],
      })
    ).bank,
  'an embedded node': async (folder, cleanUp, seconds) =>
    libraryBank(await startLibraryNode(folder, cleanUp, { codeTimeoutMs: seconds * 1000 })),
}

async function toSide(bank: Bank, settings: BenchSettings) {
  const driver = createDriver(bank, settings)
  const ids = await driver.openAccounts()
  const rate = async (inFlight: number): Promise<number> =>
    (await driver.sample(ids, inFlight, settings.durationMs / 10)).perSecond
  return { driver, rate }
}

await runPart(async (settings, cleanUp) => {
  const rows: Row[] = []
  for (const [label, startBank] of Object.entries(setups)) {
    const start = async (seconds: number) => {
      const folder = join(settings.folder, `${rows.length}-${seconds}`)
      mkdirSync(folder)
      return await toSide(await startBank(folder, cleanUp, seconds), settings)
    }
    const [on, off] = await Promise.all([start(10), start(0)])
    await warmUpTogether([on.driver, off.driver], settings.compileMs)
    for (const inFlight of settings.inFlight) {
      const ratios: number[] = []
      for (let pair = 0; pair < 12 * settings.samples; pair += 1) {
        const before = pair % 2 === 0 ? await off.rate(inFlight) : undefined
        ratios.push((await on.rate(inFlight)) / (before ?? (await off.rate(inFlight))))
      }
      const value = atLeast(rateRatioMin, plain(median(ratios, ratio => ratio)))
      rows.push(
        row('ratios', `${label}, ${inFlightColumn(inFlight)}, with the time limit ÷ without`, { value }),
      )
    }
    for (const side of [on, off]) await side.driver.verify()
  }
  return rows
})
