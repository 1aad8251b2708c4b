// What is broken in which order: the short run, the long one, and two sides that are split.
import { setTimeout as sleep } from 'node:timers/promises'
import { seededRandom } from '../../src/testing/simulator/world/seeded-random.ts'
import { combinable, type FaultKind, type FaultReport, faultKinds } from './nemesis.ts'
import type { ChaosOptions, ChaosWorld } from './run-chaos.ts'
import { toldMsMax } from './told.ts'

/** Each of these once, in an order that the seed decides. */
export async function* once(world: ChaosWorld, kinds: readonly FaultKind[]): AsyncGenerator<FaultReport> {
  for (const kind of shuffle(kinds, world.random)) yield await world.nemesis.strike(kind)
}

/** Every kind, again and again in ever new orders, for so long; between them now and then two kinds at once. */
export async function* forSoLong(world: ChaosWorld, forMs: number): AsyncGenerator<FaultReport> {
  const { nemesis, history, random } = world
  while (history.now() < forMs) {
    // So long that whoever watches a promise has to have said so.
    for (const kind of shuffle(lossKinds, random).slice(0, 1)) yield await nemesis.strike(kind, lossMs)
    for (const kind of shuffle(faultKinds, random)) {
      if (history.now() >= forMs) return
      yield await nemesis.strike(kind)
      if (random() > pairShare || history.now() >= forMs) continue
      const pair = shuffle(combinable, random).slice(0, 2)
      yield await nemesis.strike(pair.flatMap(group => shuffle(group, random).slice(0, 1)))
    }
  }
}

/** What takes a node away from the others, and how long that lasts. */
const lossKinds = ['kill', 'isolate', 'pause'] as const satisfies readonly FaultKind[]
const lossMs = toldMsMax + 10_000

/** How often two faults at once follow a single one. */
const pairShare = 0.4

/** The busiest node on one side, all others on the other, for so long; then until they agree again, under load. */
export async function* split({ nemesis, cluster }: ChaosWorld, forMs: number): AsyncGenerator<FaultReport> {
  yield await nemesis.strike('isolate-leader', forMs)
  await cluster.settled(agreeMsMax, { goesOn: true })
}

const agreeMsMax = 300_000

/**
 * Beside a plan for the nodes, and until it ends: the archive is slow, full and damaged in turns, and after each of them away for so long that it
 * is away for half of the time. One round is made in any case.
 */
export async function* withArchiveFaults(
  { nemesis, history, random: seed }: ChaosWorld,
  plan: AsyncIterable<FaultReport>,
  {
    faultMs,
    calmMs,
    roundsMax = Number.POSITIVE_INFINITY,
  }: Pick<ChaosOptions, 'faultMs' | 'calmMs'> & { readonly roundsMax?: number },
): AsyncGenerator<FaultReport> {
  const random = seededRandom(Math.floor(seed() * 2 ** 31))
  const reports: FaultReport[] = []
  let isOver = false
  async function harm(): Promise<void> {
    const kinds = ['archive-slow', 'archive-full', 'archive-damaged'] as const
    for (let round = 0; round < roundsMax; round += 1)
      for (const kind of shuffle(kinds, random)) {
        if (isOver && round > 0) return
        const beganAt = history.now()
        await sleep(calmMs)
        const forMs = faultMs.min + random() * (faultMs.max - faultMs.min)
        reports.push(await nemesis.strikeArchive(kind, { forMs, random }))
        await sleep(calmMs)
        reports.push(await nemesis.strikeArchive('archive-away', { forMs: history.now() - beganAt, random }))
      }
  }
  const harming = harm()
  // It is thrown below.
  harming.catch(() => {})
  try {
    yield* plan
  } finally {
    isOver = true
    await harming
  }
  yield* reports
}

/** Switches between the placement strategies before each fault, which then meets replicas that are moving. */
export async function* withPlacementSwitches(
  { cluster }: ChaosWorld,
  plan: AsyncIterable<FaultReport>,
): AsyncGenerator<FaultReport> {
  let placement: 'hash' | 'ring' = 'hash'
  const switchOnce = () => {
    placement = placement === 'ring' ? 'hash' : 'ring'
    return cluster.until(`the placement is ${placement}`, agreeMsMax, async () =>
      (await cluster.busiest()).client.changeSettings({ placement }),
    )
  }
  await switchOnce()
  for await (const report of plan) {
    yield report
    await switchOnce()
  }
}

/** Fisher and Yates. */
function shuffle<Value>(values: readonly Value[], random: () => number): Value[] {
  const shuffled = [...values]
  for (let last = shuffled.length - 1; last > 0; last -= 1) {
    const other = Math.floor(random() * (last + 1))
    const [a, b] = [shuffled[last], shuffled[other]]
    if (a === undefined || b === undefined) continue
    shuffled[last] = b
    shuffled[other] = a
  }
  return shuffled
}
