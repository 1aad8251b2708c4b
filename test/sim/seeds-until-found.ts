// Runs seeds from 1 until one fails. It runs in its own process, because the source next to it may have a planted bug.
// `node seeds-until-found.ts <seeds> [<options of the simulation, as JSON> [true: purses [<world> [false: no port rules]]]]` prints one line of JSON.
import { startNode } from '../../src/node/start-node.ts'
import type { SimulateOptions } from '../../src/testing/index.ts'
import { virtualNodes } from '../../src/testing/simulator/world/virtual-start.ts'
import { purses } from './purses.ts'
import { optionsOf, simulateIn, type WorldName } from './worlds.ts'

export interface Search {
  /** The seed that failed, or null if all seeds passed. */
  readonly foundBy: number | null
  /** The violation that the seed found. */
  readonly violation: string | null
}

const seeds = Number(process.argv[2])
if (!Number.isSafeInteger(seeds) || seeds < 1)
  throw new Error(`seeds is ${process.argv[2]}; allowed: a whole number from 1`)
const world = {
  ...(JSON.parse(process.argv[3] ?? '{}') as Omit<SimulateOptions, 'seed'>),
  ...(process.argv[4] === 'true' ? purses : {}),
}
if (process.argv[6] === 'false') virtualNodes.start = (_world, ...args) => startNode(...args)

const name = (process.argv[5] ?? 'any') as WorldName
let search: Search = { foundBy: null, violation: null }
for (let seed = 1; seed <= seeds && search.foundBy === null; seed += 1) {
  const report = await simulateIn(name, { ...optionsOf(name, seed, world.engine), ...world })
  if (/ReferenceError|\b\w+ is not defined\b/.test([report.violation, ...report.story].join('\n')))
    throw new Error(`the planted code does not run: ${report.violation}`)
  if (!report.ok) search = { foundBy: seed, violation: report.violation }
}
process.stdout.write(`${JSON.stringify(search)}\n`)
