// What a cluster goes through for the one order of all events: an upgrade that brings the order to a history, a partition that stands still,
// and, when all is over, a rebuild.
import type { Database } from 'better-sqlite3'
import { hasCode } from '../../core/errors.ts'
import { cutsPartition } from '../../core/event-order.ts'
import { thisRelease } from '../../core/level.ts'
import { silentLog } from '../../core/log.ts'
import { eventSource } from '../../features/queries/index.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import { createQueryHost, type QueryHost } from '../../readers/query/query-host.ts'
import type { Canon } from './canon.ts'
import type { CutWatch } from './cut-watch.ts'
import { digestOf, hasOneOrder } from './event-watch.ts'
import type { Fleet } from './fleet.ts'
import { convergenceMsMax, type Phases } from './phases.ts'
import type { ReactionWatch } from './reaction-watch.ts'
import type { Dice } from './seeded-random.ts'
import type { SimulatedNetwork } from './simulated-network.ts'
import type { RunningNode } from './simulated-node.ts'
import type { SimulationPlan } from './simulation-plan.ts'
import type { About, Story } from './story.ts'
import type { VirtualTime } from './virtual-time.ts'

const noticedMsMax = 2000
/** Commands to the other partitions are committed by then. */
const visitMs = 100
/** Cuts come once a second at least. */
const cutMsMax = 1500
/** A replica that is behind is waited for half a second, and then another one is asked. */
const readMsMax = 2000
/** Handlers wait two seconds for a cut. */
const goOnMsMax = 2700

export interface OrderPhases {
  /** The nodes, which ran the release before, are replaced one by one, while clients use them. */
  upgrade(): Promise<void>
  /** The replicas of one partition do not hear each other for a while: the others go on. `visit`: more clients come. */
  standStill(visit: () => void): Promise<void>
  /** Each node has handled the same bytes in the same order, and so does a read model that is built now. */
  rebuild(): Promise<void>
  /** A read model of these queries that is built now has the rows that those of the nodes have, in the table of its name. */
  rebuildRows(names: readonly string[]): Promise<void>
  /** This place is of the order of another cluster. */
  refusePlace(place: string): Promise<void>
}

export function createOrderPhases(init: {
  readonly plan: SimulationPlan
  readonly dice: Dice
  readonly time: VirtualTime
  readonly story: Story
  readonly fleet: Fleet
  readonly network: Pick<SimulatedNetwork, 'silent'>
  readonly canon: Canon
  readonly cuts: CutWatch
  readonly reactions: ReactionWatch
  readonly phases: Pick<Phases, 'converge' | 'runUntil'>
  /** Watched, as they run in this place. */
  readonly queriesOf: (on: string) => readonly AnyQuery[]
  readonly violated: (text: string, about?: About) => void
  readonly isViolated: () => boolean
}): OrderPhases {
  const { plan, dice, time, story, fleet, canon, cuts, reactions, phases, violated, isViolated } = init
  const partitions = Array.from({ length: plan.partitions }, (_, place) => place + 1)
  const comesTo = (what: string, whatIsMissing: () => string | null): Promise<void> =>
    phases.converge(convergenceMsMax, what, whatIsMissing, () => null)

  const isLed = (partition: number): boolean =>
    fleet.ready().some(({ parts }) => parts?.engine.status(partition)?.canServe === true)

  async function pass(ms: number): Promise<void> {
    const untilMs = time.now() + ms
    await phases.runUntil(() => time.now() >= untilMs)
  }

  /** On any node, while time runs. */
  async function perform(what: string, action: (running: RunningNode) => Promise<void>): Promise<void> {
    let isDone = false
    dice
      .pick(fleet.ready())
      .call(action)
      .then(
        () => {
          isDone = true
        },
        (error: unknown) => violated(`${what} failed: ${String(error)}`),
      )
    await comesTo(what, () => (isDone ? null : 'it has not ended'))
  }

  async function cutsGoOn(still: number): Promise<void> {
    const ends = partitions.filter(one => one !== still).map(one => [one, canon.log(one).length] as const)
    await pass(cutMsMax)
    for (const [partition, index] of ends)
      if ((cuts.reachOf(partition) ?? 0) < index)
        violated(`no cut reaches ${partition}:${index} while partition ${still} stands still`)
    await pass(readMsMax)
    const ordered = init.queriesOf('').filter(hasOneOrder)
    for (const { peerId, running } of fleet.ready())
      for (const { name, state, positions } of running?.queries.status() ?? []) {
        const isHeldUp = ends.some(([partition, index]) => (positions[partition] ?? 0) < index)
        if (isHeldUp && state === 'running' && ordered.some(query => query.name === name))
          violated(`query ${name} on ${peerId} waits for partition ${still}, which stands still`)
      }
  }

  async function handlersGoOn(): Promise<void> {
    const termOf = (partition: number): number | undefined => canon.log(partition).at(-1)?.entry.term
    const others = partitions.filter(one => one !== cutsPartition)
    const before = others.map(partition => ({
      partition,
      term: termOf(partition),
      due: reactions.dueCounts(partition),
    }))
    await pass(goOnMsMax)
    const handled = reactions.handledCounts()
    // A new leader waits anew.
    for (const { due } of before.filter(({ partition, term }) => termOf(partition) === term))
      for (const [key, count] of due)
        if ((handled.get(key) ?? count) < count)
          violated(`handler ${key} waits for a cut for more than ${goOnMsMax} ms`)
  }

  async function rebuild(
    isMeant: (query: AnyQuery) => boolean,
    contentOf: (database: Database, name: string) => string,
  ): Promise<void> {
    const built = new Map<string, Database>()
    const queries = init
      .queriesOf('a rebuild')
      .filter(isMeant)
      .map(query => ({
        ...query,
        init(database: Database) {
          built.set(query.name, database)
          query.init?.(database)
        },
      }))
    if (queries.length === 0) return
    let host: QueryHost | undefined
    await perform('the start of a rebuild', async ({ parts, clock }) => {
      const source = eventSource(parts, null)
      host = createQueryHost({ queries, dataDirectory: null, source, clock, log: silentLog })
      await host.start()
    })
    await comesTo('the nodes and a rebuild agree', () => {
      for (const { name } of queries)
        for (const node of fleet.present()) {
          const [live, again] = [node.database(name), built.get(name)].map(one => one && contentOf(one, name))
          if (live !== again)
            return `query ${name} has ${live} on ${node.peerId}, and ${again} in the rebuild`
        }
      return null
    })
    if (!isViolated()) await perform('the end of a rebuild', async () => await host?.close())
  }

  return {
    async upgrade() {
      await pass(dice.between(100, 600))
      for (const node of fleet.present()) {
        if (isViolated()) return
        story.tell(`${node.peerId} is upgraded`)
        node.upgrade()
        if (dice.chance(0.5)) node.stop()
        else node.crash()
        await comesTo(`${node.peerId} is upgraded`, () =>
          node.isOlder || node.state !== 'ready' ? `it is ${node.state}` : null,
        )
      }
      await comesTo('the level rises', () =>
        fleet.ready().some(({ parts }) => parts?.state().level === thisRelease.needed) ? null : 'it has not',
      )
    },

    async standStill(visit) {
      await comesTo('the order begins', () => (cuts.reachOf(cutsPartition) === undefined ? 'no cut' : null))
      // A partition that has no leader anyway would be a second one.
      await comesTo('all partitions are led', () => (partitions.every(isLed) ? null : 'one is not'))
      if (isViolated()) return
      const still = dice.pick(partitions)
      story.tell('its replicas do not hear each other', { partition: still })
      init.network.silent.add(still)
      // A leader that has nothing to do does not notice.
      const untilMs = time.now() + noticedMsMax
      await comesTo('its leader gives up', () => (isLed(still) && time.now() < untilMs ? 'not yet' : null))
      visit()
      await pass(visitMs)
      await (still === cutsPartition ? handlersGoOn() : cutsGoOn(still))
      init.network.silent.delete(still)
      story.tell('its replicas hear each other again', { partition: still })
    },

    rebuild: () => rebuild(hasOneOrder, digestOf),
    rebuildRows: names => rebuild(({ name }) => names.includes(name), rowsOf),

    refusePlace: from =>
      perform('to go on at a place from before the restore', async ({ api }) => {
        try {
          await api.subscribe({ from, until: 'now', order: 'cluster' })[Symbol.asyncIterator]().next()
          violated(`the place ${from} is taken, which is of the order before the restore`)
        } catch (error) {
          if (!hasCode(error, 'INVALID_ARGUMENT')) throw error
        }
      }),
  }
}

const rowsOf = (database: Database, table: string): string =>
  JSON.stringify(database.prepare(`select * from ${table} order by 1`).raw().all())
