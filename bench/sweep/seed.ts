// Fills a node with the data of a lending library, in which everything grows with the number of loans.
import assert from 'node:assert/strict'
import type { NodeApi } from '../../src/api/node-api.ts'
import { eventually } from '../nodes.ts'

export const patient = { timeoutMs: 300_000 }
export const loanFilter = { aggregateTypes: ['loan'], eventTypes: ['Lent'] }
/** One in this many loans is faulty, and leaves a dead letter with each kind of reader. */
export const faultyEvery = 25
const inFlight = 256

/** Each tenant has 50 loans. */
export const loanId = (number: number): string => `branch-${Math.floor(number / 50)}/${number}`

/** Three regulars have a tenth of the loans each, so that each interface has one to forget. */
export const memberOf = (number: number): string =>
  number % 10 >= 7 ? `regular-${(number % 10) - 7}` : `member-${number}`

export async function seed(node: NodeApi, loans: number): Promise<void> {
  async function each(count: number, command: (number: number) => [string, string, string, object]) {
    let next = 0
    const send = async (): Promise<void> => {
      while (next < count) {
        const [aggregateType, id, type, data] = command(next++)
        assert.equal((await node.execute(aggregateType, id, { type, data }, patient)).type, 'accepted')
      }
    }
    await Promise.all(Array.from({ length: inFlight }, send))
  }
  const note = 'Bitte bis Monatsende zurückgeben, 月末まで. '.repeat(4)
  // The long run works through these events while the others are sent.
  await each(loans / 10, n => ['shelf', 'counted', 'Stock', { title: `Volume ${n}` }])
  await each(loans, n => [
    'loan',
    loanId(n),
    'Lend',
    { member: memberOf(n), note, isFaulty: n % faultyEvery === 0 },
  ])
  await each(loans, n => ['shelf', 'long', 'Stock', { title: `Volume ${n}` }])
  await each(loans, n => ['shelf', `short-${n}`, 'Stock', { title: `Volume ${n}` }])
  await each(loans, n => ['guestbook', 'hall', 'Sign', { guest: n < 3 ? `rare-${n}` : `guest-${n % 100}` }])

  const faulty = Math.ceil(loans / faultyEvery)
  await node.consumers.create('audit', { from: 'start', filter: loanFilter, maxAttempts: 1 })
  await node.consumers.create('worker', { from: 'start', filter: loanFilter })
  await eventually(
    `${faulty} dead letters of each reader`,
    async () => {
      await parkFaulty(node)
      const { counts } = await node.queries.parked('loans', patient)
      const lists = [
        node.handlers.parked('receipt'),
        node.processes.refused('reminder'),
        node.consumers.parked('audit'),
      ]
      const found = [counts.failed, ...(await Promise.all(lists)).map(({ length }) => length)]
      return found.every(count => count === faulty) ? null : found.join(', ')
    },
    patient.timeoutMs,
  )
  await eventually(
    'every run to wait or to stop',
    async () => {
      const { runs } = await node.processes.countInstances('renewal', patient)
      const waiting = runs?.steps.find(({ step }) => step === 'Noted')?.runs
      const long = (await node.timeline('inventory', 'counted', patient)).calls.at(-1)?.name
      const isDone =
        waiting === loans - faulty && runs?.statuses.stopped === faulty && long === `Stocked#${loans / 10}`
      return isDone ? null : `${JSON.stringify(runs)}, and the long run is at ${long}`
    },
    patient.timeoutMs,
  )
}

/** Works through the backlog of the consumer `audit`. */
export async function parkFaulty({ consumers }: NodeApi): Promise<void> {
  for (;;) {
    const { lease, events } = await consumers.pull('audit', { timeoutMs: 1000 })
    if (lease === null) return
    const faulty = events.find(({ data }) => (data as { isFaulty?: boolean }).isFaulty === true)
    if (faulty === undefined) await consumers.ack('audit', lease)
    else await consumers.nack('audit', lease, { event: faulty.id, error: 'the loan is faulty' })
  }
}
