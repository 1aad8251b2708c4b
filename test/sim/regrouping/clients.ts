// The clients of a seed. They repeat each command until it has an outcome, also in the next cluster, and check guarantees 1 and 3.
import { isDeepStrictEqual } from 'node:util'
import { hasCode } from '../../../src/core/errors.ts'
import { pause } from '../../../src/time/waiting.ts'
import type { Cluster, Run } from './cluster.ts'

interface Sent {
  readonly type: string
  readonly id: string
  readonly command: { readonly type: string; readonly data }
  readonly outcome: { readonly type: string; readonly code?: string; readonly sequence?: number }
  /** A rejection is stored only if the command was marked as a retry. */
  readonly isKept: boolean
}

/** The outcome of an accepted command whose events retention has removed. */
const removed = { type: 'accepted' }

async function execute(node, { type, id, command }: Omit<Sent, 'outcome' | 'isKept'>, retry: boolean) {
  try {
    const outcome = await node.execute(type, id, command, { commandId: command.data.tag, retry })
    return outcome.type === 'accepted'
      ? { type: 'accepted', sequence: outcome.sequence }
      : { type: outcome.type, code: outcome.code }
  } catch (error) {
    if (type === 'book' && hasCode(error, 'OUTCOME_REMOVED')) return removed
    throw error
  }
}

/** `current` returns undefined between two clusters. */
export function createClients(
  { world: { clock }, dice, trace, violated }: Run,
  current: () => Cluster | undefined,
) {
  const sent: Sent[] = []
  const erased = new Set<string>()
  let count = 0
  const accepted = (command: string) =>
    sent.filter(one => one.command.type === command && one.outcome.type === 'accepted')
  const fresh = (prefix: string) => `t${dice.integer(0, 3)}/${prefix}${++count}`
  const account = () => `t${dice.integer(0, 3)}/a${dice.integer(0, 1)}`

  async function send(type: string, id: string, name: string, data = {}, retry = dice.chance(0.3)) {
    const request = { type, id, command: { type: name, data: { ...data, tag: `command-${++count}` } } }
    for (let isKept = retry; ; isKept = true) {
      const answer = await current()?.attempt(node => execute(node, request, isKept))
      if (answer !== undefined) {
        trace.note(sent.push({ ...request, outcome: answer.result, isKept }) + clock.now())
        return answer.result
      }
      await pause(clock, dice.between(50, 500))
    }
  }

  const place = () =>
    send('order', fresh('o'), 'Placed', {
      account: account(),
      remindMs: dice.pick([500, 5000, 20_000, 60_000]),
      hasNote: dice.chance(0.3),
    })
  const actions = [
    place,
    place,
    place,
    () => send('account', account(), 'Deposit', { amount: 40 }),
    () => send('account', account(), 'Withdraw', { amount: 15 }),
    () => {
      const [from, to] = [account(), `t${dice.integer(0, 3)}/savings`]
      return send('account', from, 'Transfer', { amount: 1, from, to })
    },
    // If this rejection is lost, its retry is accepted.
    async () => {
      const id = fresh('late')
      await send('account', id, 'Withdraw', { amount: 1 }, true)
      await send('account', id, 'Deposit', { amount: 1 })
    },
    () => send('customer', fresh('c'), 'Register', { email: `shared-${dice.integer(1, 4)}` }),
    async () => {
      const id = `t${dice.integer(0, 3)}/book`
      await send('book', id, 'Book')
      await send('book', id, 'Carry')
    },
  ]
  const stateOf = async (type: string, id: string) =>
    (await current().call(node => node.loadAggregate(type, id))).state
  function expect(what: string, found: unknown, wanted: unknown): void {
    if (!isDeepStrictEqual(found, wanted))
      violated(`${what} is ${JSON.stringify(found)}, and not ${JSON.stringify(wanted)}`)
  }

  return {
    act: () => dice.pick(actions)(),
    acceptedCount: () => sent.filter(({ outcome }) => outcome.type === 'accepted').length,
    async eraseSomebody(): Promise<void> {
      const id = fresh('c')
      await send('customer', id, 'Register', { email: id })
      await current().call(node => node.forget(`person-${id}`))
      erased.add(id)
    },
    /** Checks retries, unique values and personal data in a new cluster. */
    async checkOutcomes(): Promise<void> {
      const known = sent.filter(
        ({ id, outcome, isKept }) => (isKept || outcome.type === 'accepted') && !erased.has(id),
      )
      const retry = async (one: Sent) => {
        const again = await current().call(node => execute(node, one, true))
        if (again === removed && one.outcome.type === 'accepted') return
        expect(
          `the outcome of a retry of ${one.command.data.tag} to ${one.type}/${one.id}`,
          again,
          one.outcome,
        )
      }
      await Promise.all(known.map(retry))
      for (const { id, command } of accepted('Register')) {
        const { email } = command.data
        expect(`customer/${id}`, await stateOf('customer', id), { email: erased.has(id) ? '' : email })
        if (erased.has(id)) continue
        const outcome = await send('customer', fresh('c'), 'Register', { email }, false)
        expect(`the outcome of a second claim of ${email}`, outcome.code, 'claimed')
      }
    },
    /** Describes an order whose workflow has not ended, or returns undefined. */
    findRunningOrder(events): string | undefined {
      const typesById = Map.groupBy(events, ({ aggregate }) => aggregate.id)
      return accepted('Placed')
        .map(({ id }) => ({ id, types: typesById.get(id)?.map(({ type }) => type) ?? [] }))
        .filter(
          ({ types }) => !types.includes('Reminded') || !types.some(type => /Shipped|Failed/.test(type)),
        )
        .map(({ id, types }) => `order/${id} has only ${types.join(', ')}`)[0]
    },
    /** Checks that every command, step and timer has taken effect once. */
    async checkEffects(events): Promise<void> {
      const byTag = Map.groupBy(events, ({ data }) => data?.tag)
      for (const { type, id, command, outcome } of sent) {
        if (type === 'book' || erased.has(id)) continue
        const wanted = outcome.type !== 'accepted' ? 0 : command.type === 'Transfer' ? 2 : 1
        expect(
          `the number of events of ${command.data.tag}`,
          byTag.get(command.data.tag)?.length ?? 0,
          wanted,
        )
      }
      for (const { id, command } of accepted('Placed')) {
        const payments = events.filter(({ data }) => data?.order === id).length
        expect(`order/${id}, after ${payments} payments,`, await stateOf('order', id), {
          Placed: 1,
          Reminded: 1,
          ...(command.data.hasNote && { Noted: 1 }),
          ...(payments === 0 ? { Failed: 1 } : { Paid: 1, Shipped: 1 }),
        })
        if (payments > 1) violated(`order/${id} is paid ${payments} times`)
        const timeOf = (type: string) =>
          Date.parse(events.find(event => event.aggregate.id === id && event.type === type).time)
        if (timeOf('Reminded') < timeOf('Placed') + command.data.remindMs)
          violated(`the timer of order/${id} has fired early`)
      }
      for (const [id, { length }] of Map.groupBy(accepted('Book'), one => one.id))
        expect(`book/${id}`, await stateOf('book', id), { count: length })
      for (const [email, { length }] of Map.groupBy(accepted('Register'), one => one.command.data.email))
        expect(`the number of holders of ${email}`, length, 1)
    },
  }
}
