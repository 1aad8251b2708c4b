// The world of activities: buyers place orders that a fake provider charges, and campaigns reward all buyers in pages.
// Every attempt returns other commands, for other partitions, so a second result shows in the states.
import {
  defineActivity,
  defineAggregate,
  defineQuery,
  PermanentError,
  reject,
  send,
} from '../../src/index.ts'
import type {
  Invariant,
  SimulatedClient,
  SimulatedOutside,
  SimulateOptions,
} from '../../src/testing/index.ts'
import { faultKinds } from '../../src/testing/simulator/faults/nemesis.ts'
import { createDice } from '../../src/testing/simulator/world/seeded-random.ts'
import { createProvider } from './fake-provider.ts'

/** Stores every command as an event, and detects no duplicate, so that the invariants can. */
const journal = (type: string) =>
  defineAggregate({
    type,
    emptyState: [],
    handle: (_, command) => (command.data.isRefused ? reject('refused', 'as requested') : command),
    apply: (lines, event) => [...lines, { type: event.type, ...event.data }],
  })

const [buyer, till, campaign] = ['buyer', 'till', 'campaign'].map(journal)

const buyers = defineQuery({
  name: 'buyers',
  filter: { eventTypes: ['Order'] },
  init: db => db.exec('create table if not exists buyers (id text primary key)'),
  handle: (id, _, { db }) => void db.prepare('insert or ignore into buyers values (?)').run(id),
  answer: {
    page: (db, { after }) =>
      db.prepare('select id from buyers where id > ? order by id limit 2').pluck().all(after),
  },
})

const note = (aggregate, id: string, type: string, data: object) => send(aggregate, id, { type, data })

interface Settings {
  readonly giveUpAfterMs: number
  readonly concurrency: number
  readonly handlesRejections: boolean
  readonly isRateLimited: boolean
}

/** Every seed has these faults, and some others. A leader that survives its deposition can still return an answer. */
const leaderFaults = ['crash', 'restart', 'pause', 'partition'] as const
const timeoutMs = 2500
/** This exceeds the difference between the clocks of two nodes, including their drift. */
const keyMarginMs = 200_000

function chargeActivity(outside: SimulatedOutside, settings: Settings) {
  const { giveUpAfterMs, concurrency } = settings
  const provider = createProvider(outside, { keepsKeysMs: giveUpAfterMs + keyMarginMs, timeoutMs })
  const rejected = ({ aggregate, data }, { command }) =>
    note(buyer, aggregate.id, 'Unbooked', { order: data.order, answer: command.data.answer })
  return defineActivity({
    name: 'charge',
    filter: { eventTypes: ['Order'] },
    concurrency,
    timeoutMs,
    giveUpAfter: `${giveUpAfterMs}ms`,
    ...(settings.isRateLimited ? { rateLimit: '20/s' } : {}),
    ...(settings.handlesRejections ? { rejected } : {}),
    async handle({ aggregate, data: { order, card } }, { idempotencyKey }) {
      const answer = await provider.charge({ key: idempotencyKey, order, card })
      return [
        note(till, `t${answer % 7}`, 'Booked', { order, answer, isRefused: answer % 5 === 0 }),
        note(buyer, aggregate.id, 'Settled', { order, answer }),
      ]
    },
    onGiveUp: ({ aggregate, data: { order } }, { code }) =>
      note(buyer, aggregate.id, 'Settled', { order, code }),
  })
}

/** It parks its event at the first failure, so that the list of parked events takes over from the checkpoint. */
function rewardActivity(outside: SimulatedOutside) {
  const { dice } = outside
  let answers = 0
  return defineActivity({
    name: 'reward',
    filter: { eventTypes: ['Start'] },
    onError: 'park',
    attempts: 2,
    async handle({ id, aggregate, sequence, data }, { cursor = '', load, query }) {
      const loaded = await load(campaign, aggregate.id)
      outside.expect(loaded.sequence >= sequence, `load does not include ${id}`)
      const page = await query(buyers, 'page', { after: cursor })
      await outside.pause(dice.between(1, 150))
      if (!outside.isHealed && dice.chance(0.15)) throw new PermanentError('the mail server refuses')
      answers += 1
      // Each attempt ends its page elsewhere.
      const some = page.slice(0, dice.chance(0.3) ? 1 : 2)
      const commands = some.map(one => note(buyer, one, 'Rewarded', { round: data.round, answer: answers }))
      return { commands, cursor: some.at(-1) }
    },
  })
}

function createWorkload() {
  const placed = new Map<SimulatedClient, number>()
  return async (client: SimulatedClient): Promise<void> => {
    const { dice, number } = client
    const count = (placed.get(client) ?? 0) + 1
    placed.set(client, count)
    const [id, name] = [`b${number}.${dice.integer(1, 2)}`, `${number}.${count}`]
    const card = dice.chance(0.85) ? 'good' : dice.pick(['declined', 'declined', 'unreachable'])
    await client.execute(buyer, id, { type: 'Order', data: { order: name, card } })
    if (count % 8 === 2)
      await client.execute(campaign, `c${number}`, { type: 'Start', data: { round: name, after: id } })
    await client.pause(dice.between(50, count < 4 ? 150 : 700))
  }
}

const linesOf = (states, type: string, lineType: string) =>
  [...states(type)].flatMap(([id, lines]) =>
    lines.filter(line => line.type === lineType).map(line => ({ id, ...line })),
  )

/** With `upgrades`, the activities are deployed under load, and ignore the events before that. */
const invariantsOf = (upgrades: boolean): readonly Invariant[] => [
  {
    name: 'each order has one result, and all its commands come from the same answer',
    check({ states, isOver }) {
      if (!isOver) return null
      const booked = [...linesOf(states, 'till', 'Booked'), ...linesOf(states, 'buyer', 'Unbooked')]
      const settled = linesOf(states, 'buyer', 'Settled')
      const open = linesOf(states, 'buyer', 'Order').find(({ order }) =>
        settled.every(one => one.order !== order),
      )
      if (open !== undefined && !upgrades) return `order ${open.order} has no result`
      for (const [order, lines] of Map.groupBy([...settled, ...booked], line => line.order)) {
        const [{ type, answer }] = lines
        // Without `rejected`, a refused booking is only listed.
        const counts = answer === undefined ? [1] : answer % 5 === 0 ? [1, 2] : [2]
        const isOneResult = lines.every(
          (line, at) => line.answer === answer && (at === 0 || line.type !== 'Settled'),
        )
        if (type !== 'Settled' || !isOneResult || !counts.includes(lines.length))
          return `order ${order} has ${JSON.stringify(lines)}`
      }
      return null
    },
  },
  {
    name: 'a campaign rewards each buyer at most once, and misses none that came before it',
    check({ states, isOver }) {
      if (!isOver) return null
      const rewards = Map.groupBy(linesOf(states, 'buyer', 'Rewarded'), line => line.round)
      for (const { round, after } of linesOf(states, 'campaign', 'Start')) {
        const ids = (rewards.get(round) ?? []).map(({ id }) => id)
        const isMissed = (ids.length > 0 || !upgrades) && states('buyer').has(after) && !ids.includes(after)
        if (isMissed || new Set(ids).size < ids.length)
          return `round ${round}, after ${after}, rewarded ${ids}`
      }
      return null
    },
  },
]

export function activityWorld(seed: number): SimulateOptions {
  const dice = createDice(seed).apart('world')
  const settings = {
    giveUpAfterMs: dice.pick([1000, 3000, 1_200_000]),
    concurrency: dice.pick([1, 2, 10]),
    handlesRejections: dice.chance(0.5),
    isRateLimited: dice.chance(0.2),
  }
  const upgrades = dice.chance(0.25)
  return {
    seed,
    nodes: 3,
    partitions: 2,
    clients: 2,
    seconds: 3,
    expect: null,
    upgrades,
    faults: [...leaderFaults, ...faultKinds.filter(() => dice.chance(0.15))],
    restores: dice.chance(0.3),
    aggregates: [buyer, till, campaign],
    queries: [buyers],
    handlers: outside => [chargeActivity(outside, settings), rewardActivity(outside)],
    workload: createWorkload(),
    invariants: invariantsOf(upgrades),
  }
}
