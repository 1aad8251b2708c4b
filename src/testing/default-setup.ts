// The simulator's default application: counters, a query that sums them, and clients that add, load and query. Some
// seeds also run a process manager and handlers that react to the additions.
import { defineAggregate, reject } from '../core/aggregate/aggregate.ts'
import type { Command } from '../core/aggregate/command.ts'
import type { DomainEvent } from '../core/events/event.ts'
import { defineHandler } from '../readers/handler/define-handler.ts'
import { after, cancel, end, type ProcessAction, send } from '../readers/process/actions.ts'
import { defineProcess } from '../readers/process/define-process.ts'
import { defineQuery } from '../readers/query/define-query.ts'
import type { SimulatedClient } from './simulator/clients/client.ts'

interface CounterState {
  readonly total: number
}

type Added = DomainEvent<'Added', { readonly by: number; readonly total: number }>

export const counter = defineAggregate<CounterState, Command, Added>({
  type: 'counter',
  emptyState: { total: 0 },
  snapshotEvery: 7,
  handle({ total }, command) {
    const { by } = command.data as { readonly by: number }
    if (by === 0) return []
    // The outcome depends on timing, so a late duplicate would be decided differently.
    if (command.type === 'AddToEven' && total % 2 === 1) return reject('odd', `the total is ${total}`)
    if (total + by < 0) return reject('below_zero', `the total is ${total}, asked to add ${by}`)
    const event = { type: 'Added', data: { by, total: total + by } } as const
    return command.type === 'AddTwice'
      ? [event, { type: 'Added', data: { by, total: total + 2 * by } }]
      : event
  },
  apply: (state, { data }) => {
    if (data.total !== state.total + data.by)
      throw new Error(`the total is ${state.total}, the event says ${data.total}`)
    return { total: data.total }
  },
})

export const totals = defineQuery<Added>({
  name: 'totals',
  filter: { eventTypes: ['Added', 'Counted'] },
  init(db) {
    db.exec(
      'create table if not exists totals (id text primary key, events integer not null, total integer not null)',
    )
  },
  handle(id, events, { db }) {
    const write = db.prepare(
      `insert into totals values (?, 1, ?) on conflict do update set events = events + 1, total = total + excluded.total`,
    )
    for (const event of events) write.run(id, event.data.by)
  },
  answer: {
    total: (db, { id }: { readonly id: string }) =>
      db.prepare('select events, total from totals where id = ?').get(id) ?? { events: 0, total: 0 },
  },
})

/** Records which counter changed last, so its result depends on the global order of events. */
export const newest = defineQuery<Added>({
  name: 'newest',
  order: 'cluster',
  filter: { aggregateTypes: ['counter'] },
  init: db => void db.exec('create table if not exists newest (one integer primary key, id text not null)'),
  handle: (id, _events, { db }) => void db.prepare('insert or replace into newest values (1, ?)').run(id),
})

interface TallyState {
  readonly count: number
}

/** Rejects, accepts or ignores a command, depending on when the command arrives. */
export const tally = defineAggregate<TallyState, Command, DomainEvent<'Counted', { readonly by: number }>>({
  type: 'tally',
  emptyState: { count: 0 },
  handle({ count }, command) {
    const { by } = command.data as { readonly by: number }
    if (count + by < 0) return reject('below_zero', `the count is ${count}, asked to add ${by}`)
    if (count % 4 === 3 && by % 2 === 0) return []
    return { type: 'Counted', data: { by } }
  },
  apply: ({ count }, { data }) => ({ count: count + data.by }),
})

export const echo = defineProcess<{ readonly told: number }, Added>({
  name: 'echo',
  filter: { aggregateTypes: ['counter'] },
  startFrom: 'beginning',
  // Each instance receives a few events, from different partitions.
  correlate: ({ sequence, data }) => (data.by === 1 ? null : `round-${Math.floor(sequence / 2)}`),
  emptyState: { told: 0 },
  react({ told }, { aggregate, data }) {
    const { by } = data
    const count = (id: string) => send('tally', id, { type: 'Count', data: { by } })
    const actions: ProcessAction[] = [count(aggregate.id)]
    if (by === 2 || by === 6) actions.push(after('2s', count('late'), { name: 'late' }))
    if (by === 3) actions.push(cancel('late'))
    if (by === 4) actions.push(after('300ms', [count('late'), count('later')]))
    if (by === 9) actions.push(end())
    return { state: { told: told + 1 }, do: actions }
  },
  restartOn: ({ data }) => data.by % 2 === 0,
  rejected: () => [send('tally', 'refusals', { type: 'Count', data: { by: 1 } })],
})

export const witness = defineHandler<Added>({
  name: 'witness',
  filter: { eventTypes: ['Added'] },
  startFrom: 'beginning',
  handle() {},
})

/** Parks the events that it fails on and continues with other aggregates. */
export const clerk = defineHandler<Added>({
  name: 'clerk',
  filter: witness.filter ?? {},
  startFrom: 'beginning',
  onError: 'park',
  attempts: 2,
  handle() {},
})

interface MemberState {
  readonly names: readonly string[]
}

/** Holds the names from its latest command as unique values. */
export const member = defineAggregate<MemberState, Command, DomainEvent<'Named', MemberState>>({
  type: 'member',
  emptyState: { names: [] },
  snapshotEvery: 5,
  handle({ names }, command) {
    const wanted = (command.data as MemberState).names
    return `${names}` === `${wanted}` ? [] : { type: 'Named', data: { names: wanted } }
  },
  apply: (_state, { data }) => data,
  claims: ({ names }) => names,
})

const ids = ['a', 'b', 'c', 'd']
/** These ids cover every partition if there are at most three. */
const spreadIds = ['b', 'g', 'j', 'l']
const names = ['x', 'y', 'z']

export async function takeNames(client: SimulatedClient): Promise<void> {
  const { dice } = client
  if (dice.chance(0.3)) return await addLoadAndQuery(client)
  const command = { type: 'Name', data: { names: names.filter(() => dice.chance(0.4)) } }
  await client.execute('member', dice.pick(ids), command, { attempts: dice.pick([1, 2, 10]) })
}

export const addLoadAndQuery = (client: SimulatedClient): Promise<void> => workWith(ids, client)

/** Sends some commands with `after`, so that they must follow an earlier command in the global order. */
export async function addEverywhere(client: SimulatedClient): Promise<void> {
  const { dice } = client
  if (dice.chance(0.7)) return await workWith(spreadIds, client)
  // Keep the tallies near zero, where they reject many commands.
  const add = () => ({ type: 'Add', data: { by: dice.pick([-4, -3, -2, 2, 3, 4]) } })
  const first = await client.execute('counter', dice.pick(spreadIds), add())
  if (first.type === 'accepted')
    await client.execute('counter', dice.pick(spreadIds), add(), { after: first.token })
}

async function workWith(counters: readonly string[], client: SimulatedClient): Promise<void> {
  const { dice } = client
  const id = dice.pick(counters)
  const kind = dice.integer(1, 20)
  if (kind <= 13) {
    const by = dice.chance(0.1) ? 0 : dice.integer(-4, 9)
    const type = dice.pick(['Add', 'Add', 'AddTwice', 'AddToEven'])
    await client.execute('counter', id, { type, data: { by } }, { attempts: dice.pick([1, 2, 10]) })
  } else if (kind <= 17) {
    await client.load('counter', id)
  } else {
    const seen = client.seen('counter', id)
    const answer = (await client.query('totals', 'total', { id })) as { readonly events: number }
    client.expect(
      answer.events >= seen,
      `query totals answered with ${answer.events} events of counter/${id} to a client that had already seen ${seen}`,
    )
  }
}
