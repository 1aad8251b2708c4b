// Runs one seed of a world that replaces its cluster, and reports it as `simulate` does.
import { createVirtualWorld } from '../../../src/testing/cluster/virtual-world.ts'
import { createTrace } from '../../../src/testing/simulator/trace.ts'
import { createDice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { pause } from '../../../src/time/waiting.ts'
import type { InternalOptions } from '../scenarios/simulate.ts'
import type { Run } from './cluster.ts'

const seedMsMax = 3_600_000

/** The story adds to `counts`, which become part of the report. */
export async function runSeed<Counts>(
  options: InternalOptions,
  name: string,
  counts: Counts,
  tellStory: (run: Run) => Promise<void>,
) {
  const world = createVirtualWorld({ seed: options.seed })
  const trace = createTrace({ now: world.time.now, onLine: options.onLine })
  const violated = (text: string) => world.driver.fail(new Error(text))
  const run = { world, trace, violated, dice: createDice(options.seed).apart(name) }
  world.clock.after(seedMsMax, () => violated('the seed does not end'))
  const violation = await world.driver.drive(tellStory(run)).then(
    () => null,
    error => String(error?.message ?? error),
  )
  await world.close()
  return {
    ...counts,
    ok: violation === null,
    violation,
    story: violation === null ? [] : trace.linesAbout({}),
    traceHash: trace.hash(),
    virtualMs: Math.round(world.time.now()),
    events: world.time.count(),
  }
}

export async function repeat(
  { world, dice }: Run,
  goesOn: () => boolean,
  action: () => Promise<unknown>,
): Promise<void> {
  for (; goesOn(); await pause(world.clock, dice.between(0, 600))) await action().catch(world.driver.fail)
}

export async function converge(
  { world: { clock } }: Run,
  findMissing: () => Promise<string | undefined>,
  withinMs = 600_000,
): Promise<void> {
  for (const endMs = clock.now() + withinMs; ; await pause(clock, 2000)) {
    const missing = await findMissing()
    if (missing === undefined) return
    if (clock.now() > endMs) throw new Error(missing)
  }
}
