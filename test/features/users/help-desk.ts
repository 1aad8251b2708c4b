// An application with tenants, whose aggregates and answers show whose data they hold.
import { z } from 'zod'
import { defineAggregate, defineQuery, defineUsers, reject } from '../../../src/index.ts'

export const ticket = defineAggregate({
  type: 'ticket',
  grouped: true,
  emptyState: { text: '', author: '' },
  commands: {
    Open: undefined,
    Edit: undefined,
    Refuse: undefined,
    Crash: undefined,
    Link: undefined,
    Purge: undefined,
  },
  handle(state, { type, data }, { user, group }) {
    if (type === 'Crash') throw new Error('the password is hunter2')
    if (type === 'Refuse') return reject('closed', 'the help desk is closed', { until: 'Monday' })
    if (type === 'Edit' && user?.subject !== state.author)
      return reject('not_author', 'only the author may edit')
    if (type === 'Link') group.execute('ticket', data.to, { type: 'Open', data: { text: 'linked' } })
    return { type: 'Written', data: { text: data.text ?? '', user: user ?? null } }
  },
  apply: (_state, { data }) => ({ text: data.text, author: data.user?.subject ?? '' }),
})

export const handle = defineAggregate({
  type: 'handle',
  emptyState: { name: '' },
  claims: ({ name }) => (name === '' ? [] : [name]),
  handle: (_state, { data }) => ({ type: 'Taken', data }),
  apply: (_state, { data }) => data,
})

const textsOf = (db, { org }) =>
  db
    .prepare('select text from tickets where ? is null or org = ? order by id')
    .pluck()
    .all(org ?? null, org ?? null)

export const desk = defineQuery({
  name: 'desk',
  filter: { aggregateTypes: ['ticket'] },
  init: db => void db.exec('create table if not exists tickets (id text primary key, org text, text text)'),
  handle(id, events, { db }) {
    db.prepare('replace into tickets values (?, ?, ?)').run(
      id,
      id.split('/')[0],
      events.at(-1).data.text ?? '',
    )
  },
  answer: {
    list: { parameters: z.object({ org: z.string(), page: z.coerce.number().optional() }), answer: textsOf },
    raw: (_db, parameters) => parameters,
    /** Its schema drops `org`, so it would list the tickets of all tenants. */
    dropping: { parameters: z.object({}), answer: textsOf },
    lowering: { parameters: z.object({ org: z.string().toLowerCase() }), answer: textsOf },
    floor: { parameters: z.object({ floor: z.coerce.number() }), answer: (_db, { floor }) => floor },
    broken: db => db.prepare('select hunter2 from tickets').all(),
    everything: db => textsOf(db, {}),
  },
})

export const issuer = 'https://login.example.org'

/** Tests replace `jwt.jwks`, so nothing contacts the issuer. */
export const rules = defineUsers({
  jwt: { issuer, audience: 'desk' },
  claims: z.object({ org: z.string(), role: z.enum(['admin', 'member']) }),
  origins: ['https://app.example.org'],
  may: ({ org, role }, allow) => [
    allow.execute(ticket, { within: org }, ['Open', 'Edit', 'Refuse', 'Crash', 'Link']),
    allow.execute(handle, { within: org }, ['Take']),
    allow.execute('unloaded', { within: org }, ['Open']),
    allow.load(ticket, { within: org }),
    role === 'admin' && allow.events(ticket, { within: org }),
    ['list', 'raw', 'dropping', 'lowering', 'broken'].map(question => allow.query(desk, question, { org })),
    allow.query(desk, 'floor', { floor: 7 }),
  ],
})

export const application = { aggregates: [ticket, handle], queries: [desk] }
/** For tests that compare heads. A type with `claims` writes its marker in the background, seconds after the start. */
export const withoutClaims = { ...application, aggregates: [ticket] }

export const ann = { sub: 'ann', org: 'acme', role: 'admin' }
export const bob = { sub: 'bob', org: 'acme', role: 'member' }
export const eve = { sub: 'eve', org: 'globex', role: 'admin' }
