// What a cluster goes through before things break, and when they are healed. Each phase comes to its end within a stated time, or that is a
// violation.

import type { AnyHandler } from '../../readers/handler/define-handler.ts'
import type { AnyProcess } from '../../readers/process/define-process.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import { type ConvergenceInit, whatDiffers, whatIsMissing, whatIsOutOfPlace } from './convergence.ts'
import { createDeadLetterRetries } from './dead-letters.ts'
import type { Fleet } from './fleet.ts'
import { createGrowth } from './growth.ts'
import { createNemesis, type FaultKind, type NemesisInit } from './nemesis.ts'
import type { PromiseWatch } from './promise-watch.ts'
import type { ReactionWatch } from './reaction-watch.ts'
import { retryParked } from './retry-parked.ts'
import type { Dice } from './seeded-random.ts'
import { firstWallTimeMs } from './simulated-node.ts'
import type { SimulationPlan } from './simulation-plan.ts'
import { chooseSlowDisk, leadsAgainMsMax, othersLeadMsMax, placedMsMax, staysMs } from './slow-disk.ts'
import type { About, Story } from './story.ts'
import type { VirtualTime } from './virtual-time.ts'

/** Without faults, a few nodes that come or go are in their places by then. */
const growthMsMax = 60_000
/** More than the clocks of two nodes are ever apart. */
export const clocksApartMs = 300_000
/** A process may set a new timer with each that fires, for ever. */
const calendarTurnsMax = 20
/** What may happen while nodes form a cluster together. None of them loses its disk: as many new disks could form a second one. */
const formingKinds: readonly FaultKind[] = [
  ...(['crash', 'power-failure', 'pause', 'partition', 'one-way', 'flapping', 'slow-link'] as const),
  'slow-disk',
]
/** Within so much virtual time after healing everything must be whole: two of the longest backoffs there are. */
export const convergenceMsMax = 150_000
const lookMs = 100
/** More events at one instant than any work makes. */
const eventsAtOnceMax = 100_000

/** Null when all is as it should be. */
type WhatIsNotSo = (init: ConvergenceInit) => ReturnType<typeof whatIsMissing>

export interface Phases {
  /** Lets time run until then, or something is wrong. */
  runUntil(isReached: () => boolean): Promise<void>
  /** The same until nothing is missing; a violation when that takes too long. */
  converge(
    withinMs: number,
    what: string,
    isDone: () => string | null,
    whatIsNotSo?: WhatIsNotSo,
  ): Promise<void>
  /** Nodes that were told how many they are start in any order, while the network, the disks and they themselves fail. */
  formTogether(expect: number): Promise<void>
  changeSize(): Promise<void>
  slowDown(): Promise<void>
  /** Those that are due in days: the calendar is turned from one to the next. */
  fireLateTimers(): Promise<void>
  /** Before and after it, each event is handled or parked; after it, nothing is parked any more. */
  handleParked(): Promise<void>
}

export function createPhases(init: {
  readonly plan: SimulationPlan
  readonly dice: Dice
  readonly time: VirtualTime
  readonly story: Story
  readonly fleet: Fleet
  readonly queries: readonly AnyQuery[]
  readonly handlers: readonly AnyHandler[]
  readonly processes: readonly AnyProcess[]
  readonly reactions: ReactionWatch
  readonly promises: Pick<PromiseWatch, 'whatIsToldWrong' | 'reports'>
  readonly victims: Omit<NemesisInit, 'dice' | 'kinds' | 'paceMs' | 'crashElected'>
  readonly converging: () => ConvergenceInit
  /** The code of people throws now and then. */
  readonly isCodeBroken: () => boolean
  readonly violated: (text: string, about?: About) => void
  readonly isViolated: () => boolean
}): Phases {
  const { plan, dice, time, story, fleet, reactions, promises, converging, violated, isViolated } = init

  async function runUntil(isReached: () => boolean): Promise<void> {
    let atMs = time.now()
    let here = 0
    await time.run(() => {
      here = time.now() === atMs ? here + 1 : 0
      atMs = time.now()
      if (here > eventsAtOnceMax) violated(`time stands still: ${here} events and no end`)
      return isViolated() || isReached()
    })
  }

  const retryDeadLetters = createDeadLetterRetries(init)

  const converge: Phases['converge'] = async (withinMs, what, isDone, whatIsNotSo = whatIsMissing) => {
    const untilMs = time.now() + withinMs
    let nextLookMs = 0
    await runUntil(() => {
      if (time.now() < nextLookMs) return false
      nextLookMs = time.now() + lookMs
      fleet.restartFailed()
      if (!init.isCodeBroken()) retryDeadLetters()
      const undone = isDone()
      const missing = undone === null ? whatIsNotSo(converging()) : { text: undone, about: {} }
      if (missing === null) return true
      if (time.now() > untilMs)
        violated(`${what}, not within ${withinMs / 1000} s: ${missing.text}`, missing.about)
      return false
    })
  }

  return {
    runUntil,
    converge,

    async formTogether(expect) {
      const chance = dice.apart('forming')
      const disturber = createNemesis({
        ...init.victims,
        dice: chance,
        kinds: formingKinds.filter(kind => plan.kinds.includes(kind)),
        paceMs: chance.pick([50, 200, 1000]),
        crashElected: 0,
      })
      for (const node of fleet.nodes) {
        if (node.role === 'full') fleet.expectOthers(node, expect)
        time.after(chance.between(0, chance.pick([10, 3000])), () => fleet.start(node))
      }
      disturber.start()
      const endMs = time.now() + chance.between(1000, 10_000)
      await runUntil(() => time.now() >= endMs)
      disturber.heal()
    },

    async changeSize() {
      const { addNode, start, present: nodes } = fleet
      const growth = createGrowth({
        time,
        story,
        addNode,
        start,
        violated,
        nodes,
        dice: dice.apart('growth'),
      })
      for (const step of plan.growth) {
        if (isViolated()) return
        growth.begin(step)
        const what = `the cluster comes to ${step.nodes} nodes`
        await converge(growthMsMax, what, growth.whatIsUnknown, whatIsOutOfPlace)
      }
    },

    async slowDown() {
      const slow = chooseSlowDisk({
        story,
        nodes: fleet.ready(),
        dice: dice.apart('slow disk'),
        reports: promises.reports,
        partitions: Array.from({ length: plan.partitions }, (_, place) => place + 1),
      })
      if (slow === undefined) return
      const comesTo = (withinMs: number, what: string, isDone: () => string | null): Promise<void> =>
        converge(withinMs, what, isDone, () => null)
      await comesTo(placedMsMax, 'leaderships get to their places', slow.whatItLacks)
      slow.slowDown()
      await comesTo(othersLeadMsMax, 'others lead while a disk is slow', slow.whatIsWrong)
      for (const untilMs = time.now() + staysMs; time.now() < untilMs && !isViolated(); ) {
        const nextLookMs = time.now() + lookMs
        await runUntil(() => time.now() >= nextLookMs)
        const wrong = slow.whatIsWrong()
        if (wrong !== null) violated(`${wrong}, though that is still so`)
      }
      slow.repair()
      await comesTo(leadsAgainMsMax, 'a node whose disk is good again leads again', slow.whatItLacks)
    },

    async fireLateTimers() {
      for (let turns = 0; turns < calendarTurnsMax && !isViolated(); turns += 1) {
        const dueMs = reactions.nextDate()
        if (dueMs === null) return
        const todayMs = firstWallTimeMs + time.turnedMs() + time.now()
        time.turnCalendar(Math.max(0, dueMs + clocksApartMs - todayMs))
        reactions.turnedTo(dueMs)
        story.tell(`it is ${new Date(dueMs).toISOString()}`)
        await converge(convergenceMsMax, 'the timers of that day fire', () => null)
      }
    },

    async handleParked() {
      const differs = whatDiffers(converging())
      if (differs !== null) return violated(differs.text, differs.about)
      const { queries } = init
      let isDone = !queries.some(({ onError }) => onError === 'park')
      if (isDone) return
      void retryParked({ nodes: fleet.ready(), queries, violated, tell: story.tell }).then(() => {
        isDone = true
      })
      await runUntil(() => isDone)
      if (!isViolated())
        await converge(convergenceMsMax, 'nobody says that something is parked', () =>
          promises.whatIsToldWrong({ mayBeParked: false }),
        )
    },
  }
}
