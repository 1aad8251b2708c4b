// An equipment rental in TypeScript, and changes to it that are each made rightly and wrongly.
import type { Files } from './shop.ts'

export const rental: Files = {
  'aggregates/booking.ts': `import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const none = z.object({})
const booked = z.object({ price: z.int(), deposit: z.int(), endsAt: z.string() })
const emptyState = { status: 'new', price: 0, deposit: 0, endsAt: '', fee: 0, extras: new Array<{ sku: string; count: number }>() }

export default defineAggregate({
  type: 'booking',
  emptyState,
  commands: {
    Book: z.object({ cents: z.int(), endsAt: z.string() }),
    AddExtra: z.object({ sku: z.string() }),
    Remind: none,
    Return: z.object({ damage: z.string().optional(), lateDays: z.int() }),
  },
  events: {
    Booked: booked,
    ExtraAdded: z.object({ sku: z.string() }),
    Reminded: none,
    Returned: z.object({ damage: z.string().optional(), lateDays: z.int(), fee: z.int() }),
  },
  handle(state, { type, data }) {
    if (type === 'Book') return { type: 'Booked', data: { price: data.cents, deposit: 50, endsAt: data.endsAt } }
    if (state.status !== 'out') return reject('not_out', 'The item is not rented out.')
    if (type === 'AddExtra') return { type: 'ExtraAdded', data }
    if (type === 'Return') return { type: 'Returned', data: { ...data, fee: data.lateDays * state.price } }
    return { type: 'Reminded', data: {} }
  },
  apply(state, { type, data }) {
    if (type === 'Booked') return { ...state, ...data, status: 'out' }
    if (type === 'ExtraAdded') return { ...state, extras: [...state.extras, { sku: data.sku, count: 1 }] }
    if (type === 'Returned') return { ...state, status: 'back', fee: data.fee }
    return state
  },
})`,
  'queries/prices.ts': `import { defineQuery } from 'glyn-node'
import booking from '../aggregates/booking.ts'

export default defineQuery({
  name: 'prices',
  filter: { aggregates: [booking], eventTypes: ['Booked'] },
  init: db => db.exec('create table if not exists rates (id text, cents integer not null)'),
  handle(id, events, { db }) {
    for (const { data } of events) db.prepare('insert into rates values (?, ?)').run(id, data.price)
  },
  answer: { all: db => db.prepare('select id, cents from rates').all() },
})`,
  'processes/returns.ts': `import { at, cancel, defineProcess, send } from 'glyn-node'
import booking from '../aggregates/booking.ts'

export default defineProcess({
  name: 'returns',
  filter: { aggregates: [booking], eventTypes: ['Booked', 'Returned'] },
  correlate: event => event.aggregate.id,
  emptyState: { until: '' },
  react(state, event) {
    if (event.type === 'Returned') return state.until ? [cancel('remind')] : []
    const reminder = send(booking, event.aggregate.id, { type: 'Remind' })
    return { state: { until: event.data.endsAt }, do: [at(event.data.endsAt, reminder, { name: 'remind', late: '1d' })] }
  },
})`,
  'handlers/receipts.ts': `import { defineHandler } from 'glyn-node'
import booking from '../aggregates/booking.ts'

export default defineHandler({
  name: 'receipts',
  filter: { aggregates: [booking], eventTypes: ['Returned'] },
  handle: ({ data }) => void data.fee.toFixed(),
})`,
}

type Edit = readonly [folder: string, from: string | RegExp, to: string]

export interface Change {
  /** The edits of both variants. */
  readonly both?: readonly Edit[]
  readonly right?: readonly Edit[]
  readonly wrong?: readonly Edit[]
  /** What the check advises for the right variant. The wrong one gets the same flags. */
  readonly accept?: readonly string[]
  /** An error of the compiler, or a failure of the check. */
  readonly stop: RegExp
}

const aggregate = (from: string | RegExp, to: string): Edit => ['aggregates', from, to]
const process = (from: string | RegExp, to: string): Edit => ['processes', from, to]
const upcast = (entry: string): Edit => aggregate('  handle(', `  upcast: { ${entry} },\n  handle(`)
const migration = (fields: string): Edit =>
  process('  filter:', `  version: 2,\n  migrations: [{ to: 2, ${fields} }],\n  filter:`)
/** Converts the fields of the first version of `Booked`, in which `field` was a number. */
const fromBooked = (field: string, result: string): Edit =>
  upcast(
    `Booked: [data => { const { ${field}: old, ...rest } = z.looseObject({ ${field}: z.int() }).parse(data); return { ...rest, ${result} } }]`,
  )
const renamePrice: Edit = ['', /\bprice\b/g, 'dailyCents']
const priceIsRenamed = ['state:booking:rename:price=dailyCents', 'rollback:booking']

export const changes: Readonly<Record<string, Change>> = {
  'rename a field of an event': {
    both: [renamePrice],
    right: [fromBooked('price', 'dailyCents: old')],
    accept: priceIsRenamed,
    stop: /3 of 6 events do not fit the new code, for example booking\/back\/1 \(Booked v1\) in the field dailyCents/,
  },
  'rename a field with an upcast step that matches the schema': {
    both: [renamePrice],
    right: [fromBooked('price', 'dailyCents: old')],
    wrong: [fromBooked('price', 'dailyCents: old % 100')],
    accept: priceIsRenamed,
    stop: /the value of the field price is lost in 3 of 3 states/,
  },
  'deploy an upcast step before its new version is written': {
    both: [
      renamePrice,
      fromBooked('price', 'dailyCents: old'),
      aggregate('{ dailyCents: data', '{ price: data'),
    ],
    right: [aggregate("type: 'Booked',", "type: 'Booked', version: 1,")],
    accept: ['state:booking:rename:price=dailyCents'],
    stop: /booking\.ts.*error TS.*dailyCents/s,
  },
  'convert euros to cents': {
    both: [aggregate(/\bdeposit\b/g, 'depositCents'), aggregate(': 50,', ': 5000,')],
    right: [fromBooked('deposit', 'depositCents: old * 100')],
    wrong: [fromBooked('deposit', 'depositCents: old')],
    accept: ['state:booking:loss:deposit', 'rollback:booking'],
    stop: /the field deposit is renamed to depositCents/,
  },
  'rename a field of the state': {
    both: [aggregate('fee: 0', 'lateFee: 0')],
    right: [aggregate('fee: data.fee', 'lateFee: data.fee')],
    wrong: [aggregate('fee: data.fee', 'lateFee: data.lateDays')],
    accept: ['state:booking:rename:fee=lateFee'],
    stop: /the value of the field fee is lost in 3 of 3 states, for example booking\/back/,
  },
  'rename a field in a list': {
    both: [aggregate('count:', 'quantity:')],
    wrong: [aggregate('quantity: 1', 'quantity: state.extras.length')],
    accept: ['state:booking:rename:extras.count=extras.quantity'],
    stop: /the value of the field extras\.count is lost/,
  },
  'add a required field to an event': {
    both: [
      aggregate('price: z.int(),', 'price: z.int(), currency: z.string(),'),
      aggregate('deposit: 50,', "deposit: 50, currency: 'EUR',"),
    ],
    right: [fromBooked('price', "price: old, currency: 'EUR'")],
    accept: ['rollback:booking'],
    stop: /3 of \d+ events do not fit the new code, .* in the field currency/,
  },
  'add an optional field to an event': {
    both: [aggregate('fee: z.int() })', 'fee: z.int(), note: z.string().optional() })')],
    right: [['handlers', 'data.fee.toFixed()', 'data.note?.trim()']],
    wrong: [['handlers', 'data.fee.toFixed()', 'data.note.trim()']],
    stop: /receipts\.ts.*'data\.note' is possibly 'undefined'/,
  },
  'rename an optional field that is in no state': {
    both: [
      aggregate('Returned: z.object({ damage:', 'Returned: z.object({ defect:'),
      aggregate('{ ...data, fee:', '{ defect: data.damage, lateDays: data.lateDays, fee:'),
    ],
    right: [
      upcast(
        'Returned: [data => { const { damage, ...rest } = z.looseObject({}).parse(data); return { ...rest, defect: damage } }]',
      ),
    ],
    accept: ['rollback:booking'],
    stop: /Returned v1 has the field damage, which its schema drops, and lacks defect/,
  },
  'rename an event type': {
    both: [['', 'ExtraAdded', 'AccessoryAdded']],
    right: [upcast("ExtraAdded: { to: 'AccessoryAdded' }")],
    accept: ['rollback:booking'],
    stop: /the history has 2 events ExtraAdded v1/,
  },
  'split an event type': {
    both: [
      aggregate('ExtraAdded: z', 'Billed: none, Packed: z'),
      aggregate("{ type: 'ExtraAdded', data }", "[{ type: 'Packed', data }, { type: 'Billed', data: {} }]"),
      aggregate("'ExtraAdded'", "'Packed'"),
      upcast(
        "ExtraAdded: { into: ['Packed', 'Billed'], split: data => [{ type: 'Packed', data }, { type: 'Billed', data: {} }] }",
      ),
    ],
    wrong: [aggregate("data => [{ type: 'Packed', data }, ", 'data => data ? [] : [')],
    accept: ['rollback:booking'],
    stop: /states differ, for example .* in the field extras/,
  },
  'add an event type': {
    both: [
      aggregate('Remind: none,', 'Remind: none, Lose: none,'),
      aggregate(
        "    if (type === 'AddExtra')",
        "    if (type === 'Lose') return { type: 'Lost', data }\n    if (type === 'AddExtra')",
      ),
    ],
    right: [aggregate('Reminded: none,', 'Reminded: none, Lost: none,')],
    accept: ['rollback:booking'],
    stop: /error TS.*"Lost"/s,
  },
  'stop writing an event type': {
    both: [aggregate(/.*AddExtra.*\n/g, '')],
    wrong: [aggregate(/.*ExtraAdded.*\n/g, '')],
    accept: ['clients:booking'],
    stop: /the history has 2 events ExtraAdded v1/,
  },
  'change a business rule': {
    right: [aggregate('data.lateDays * state.price', '2 * data.lateDays * state.price')],
    wrong: [aggregate('fee: data.fee', 'fee: 2 * data.lateDays * state.price')],
    stop: /1 of 3 states differ, for example booking\/back in the field fee/,
  },
  'add a field to a command': {
    right: [aggregate('cents: z.int(),', "cents: z.int(), channel: z.string().default('web'),")],
    wrong: [aggregate('cents: z.int(),', 'cents: z.int(), channel: z.string(),')],
    stop: /the command Book now requires the field channel/,
  },
  'rename a command that timers send': {
    right: [aggregate('Remind: none,', 'Remind: none, Nudge: none,')],
    wrong: [['', /\bRemind\b/g, 'Nudge']],
    stop: /2 waiting timers send the command Remind, which booking does not accept/,
  },
  'add a column to a read model': {
    both: [['queries', 'not null)', 'not null, ends text)']],
    right: [['queries', "(?, ?)').run(id, data.price", "(?, ?, ?)').run(id, data.price, data.endsAt"]],
    stop: /prices: throws at booking/,
  },
  'rename a question': {
    right: [['queries', /answer: \{ all: (.*) \},/g, 'answer: { all: $1, list: $1 },']],
    wrong: [['queries', 'all: db', 'list: db']],
    stop: /the question all is removed/,
  },
  'rename a handler': {
    right: [['handlers', "name: 'receipts',", "name: 'invoices', formerly: 'receipts',"]],
    wrong: [['handlers', "'receipts'", "'invoices'"]],
    stop: /receipts: the new code does not define it/,
  },
  'rename a field of a process instance': {
    both: [process('until', 'deadline')],
    right: [migration('state: (old: { until: string }) => ({ deadline: old.until })')],
    stop: /running instances would take other actions under the new code/,
  },
  'rename a timer': {
    both: [process("'remind'", "'overdue'")],
    right: [migration("timer: timer => ({ ...timer, name: 'overdue' })")],
    stop: /2 running instances would keep a timer that the new code no longer cancels/,
  },
  'correct the time zone of a timer': {
    both: [process("late: '1d'", "late: '1d', timeZone: 'Europe/Berlin'")],
    right: [
      migration("timer: (timer, { state }) => ({ ...timer, dueAt: state.until, timeZone: 'Europe/Berlin' })"),
    ],
    wrong: [migration("timer: () => ({ timeZone: 'Europe/Berlin' })")],
    stop: /2 running instances cannot be migrated from version 1/,
  },
  'add a timer': {
    both: [process('do: [at(', "do: [at('2031-01-01', reminder, { name: 'survey' }), at(")],
    right: [
      migration(
        "addTimers: ({ id, timers }) => timers.map(() => at('2031-01-01', send(booking, id, { type: 'Remind' }), { name: 'survey' }))",
      ),
    ],
    stop: /3 running instances would lack a timer that new instances get, for example \w+ without the timer survey/,
  },
  'move and rename a timer': {
    both: [process("'remind'", "'overdue'")],
    right: [migration("timer: () => ({ name: 'overdue', dueAt: '2031-01-01' })")],
    wrong: [migration("timer: () => ({ dueAt: '2031-01-01' })")],
    stop: /2 running instances would keep a timer that the new code no longer cancels/,
  },
}
