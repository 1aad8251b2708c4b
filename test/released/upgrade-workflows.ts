// Two process managers for `npm run upgrade`. One has instances that wait through every step, and one has a single instance
// that counts all deposits.
import { deepStrictEqual } from 'node:assert'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createControlClient } from '../../src/client/control-client.ts'
import { eventually, type RealNode } from '../e2e/real-node.ts'

const plainAggregate = (type: string): string => `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: '${type}',
  emptyState: { events: [] },
  handle: (_state, { type, data }) => ({ type, data }),
  apply: ({ events }, { type, data }) => ({ events: [...events, { type, ...data }] }),
})`

const configFiles = {
  ...Object.fromEntries(
    ['trip', 'voucher', 'result'].map(type => [`aggregates/${type}.ts`, plainAggregate(type)]),
  ),
  'processes/travel.ts': `
import { after, cancel, defineProcess, send } from 'glyn-node'
const report = (id, type) => send('result', id, { type, data: {} })
export default defineProcess({
  name: 'travel',
  filter: { aggregateTypes: ['trip', 'voucher'], eventTypes: ['Booked', 'Redeemed'] },
  startFrom: 'beginning',
  correlate: ({ aggregate }) => aggregate.id,
  emptyState: { isBooked: false },
  react({ isBooked }, { type, aggregate: { id } }) {
    if (type === 'Redeemed') return [cancel('expiry'), report(id, isBooked ? 'Paid' : 'Refunded')]
    return { state: { isBooked: true }, do: [after('1d', report(id, 'Expired'), { name: 'expiry' })] }
  },
})`,
  'processes/census.ts': `
import { defineProcess, send } from 'glyn-node'
export default defineProcess({
  name: 'census',
  filter: { aggregateTypes: ['bank_account', 'trip'], eventTypes: ['CustomerDepositedCash', 'Audited'] },
  startFrom: 'beginning',
  correlate: () => 'all',
  emptyState: { deposits: 0 },
  react: ({ deposits }, { type }) =>
    type === 'Audited'
      ? [send('result', 'audit', { type: 'Counted', data: { deposits } })]
      : { state: { deposits: deposits + 1 } },
})`,
}

const waitingCount = 100
const redeemedPerStep = 5
const pairsPerBacklog = 30
const timeoutMs = 60_000

/** Adds the process managers to the config folder of a release. Returns undefined if that release is too old for them. */
export function addWorkflows(release: string) {
  if (!existsSync(join(release, 'src/readers/process/migration-step.ts'))) return undefined
  for (const [name, text] of Object.entries(configFiles)) {
    const path = join(release, 'config', name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
  const waiting = Array.from({ length: waitingCount }, (_, number) => `waiting-${number}`)
  let backlogs = 0

  /** Each call has a client of its own, because the node restarts in between. */
  async function through<Result>(node: RealNode, work: (client) => Promise<Result>): Promise<Result> {
    const client = createControlClient({ socketPath: node.ready.control })
    try {
      return await work(client)
    } finally {
      await client.close()
    }
  }
  const emit = (client, type: string, id: string, event: string) =>
    client.execute(type, id, { type: event, data: {} }, { timeoutMs })

  async function expectResults(client, ids: readonly string[], expected: object): Promise<void> {
    for (const id of ids) {
      const eventsOf = async () => (await client.loadAggregate('result', id, { timeoutMs })).state.events
      await eventually(async () => (await eventsOf()).length > 0, `result/${id} has an event`, timeoutMs)
      deepStrictEqual({ id, events: await eventsOf() }, { id, events: [expected] })
    }
  }

  const expectTimers = client =>
    eventually(
      async () => {
        const { timers, isComplete } = (await client.processes.list()).find(({ name }) => name === 'travel')
        return isComplete && timers === waiting.length
      },
      `${waiting.length} instances wait with their timers`,
      timeoutMs,
    )

  return {
    begin: (node: RealNode) =>
      through(node, async client => {
        await Promise.all(waiting.map(id => emit(client, 'trip', id, 'Booked')))
        // The release may deliver a voucher before its booking, so all bookings must have arrived.
        for (const id of waiting)
          await eventually(
            async () => (await client.loadEvents('glyn.process.travel', id)).length > 0,
            `instance ${id} has begun`,
          )
      }),

    /** Some waiting instances continue. If `isOrdered`, a backlog must also reach its instances in the causal order. */
    step: (node: RealNode, { isOrdered }: { readonly isOrdered: boolean }) =>
      through(node, async client => {
        const ids = waiting.splice(0, redeemedPerStep)
        await Promise.all(ids.map(id => emit(client, 'voucher', id, 'Redeemed')))
        await expectResults(client, ids, { type: 'Paid' })
        if (!isOrdered) return
        backlogs += 1
        const pairs = Array.from({ length: pairsPerBacklog }, (_, number) => `pair-${backlogs}-${number}`)
        await client.processes.pause('travel', { timeoutMs })
        for (const id of pairs) {
          await emit(client, 'trip', id, 'Booked')
          await emit(client, 'voucher', id, 'Redeemed')
        }
        await client.processes.resume('travel', { timeoutMs })
        await expectResults(client, pairs, { type: 'Paid' })
      }),

    end: (node: RealNode, deposits: number): Promise<string> =>
      through(node, async client => {
        await emit(client, 'trip', 'audit', 'Audited')
        await expectResults(client, ['audit'], { type: 'Counted', deposits })
        await expectTimers(client)
        return `travel: ${waiting.length} instances still wait, and ${backlogs} backlogs were in order\ncensus: ${deposits} deposits`
      }),
  }
}
