// The club of the theatre. Its accounts have unique addresses and nested personal fields, and some of them are deleted.
import { defineActivity, defineAggregate, defineQuery, send } from '../../../src/index.ts'
import type { Layout } from '../regrouping/cluster.ts'
import { type Outside, secretPrefix, standIn, theatreWith } from './application.ts'

/** Only trials are deleted, and `revenue` reads only the names of patrons. The founder stays. */
export type Plan = 'founder' | 'member' | 'patron' | 'trial'

export const addressOf = (number: number): string => `${secretPrefix}${number}@example.org`
const founderAddress = addressOf(0)

/** Their source differs, so each rollout makes the nodes check the unique values. */
const claimsOfReleases = [
  ({ email }) => (email === undefined ? [] : [email]),
  ({ email }) => [email].filter(Boolean),
]

const account = (release: number) =>
  defineAggregate({
    type: 'account',
    emptyState: {},
    snapshotEvery: 3,
    handle: (_, command) => command,
    apply: (state, { type, data }) => (type === 'SignedUp' ? data : state),
    claims: claimsOfReleases[release % claimsOfReleases.length],
    subject: ({ type }, id) => (type === 'Paid' ? undefined : id),
    personal: {
      SignedUp: {
        plan: 'keep',
        email: token => `${token}@erased.invalid`,
        cards: { name: () => standIn, cents: 'keep' },
      },
      Reviewed: { review: 'keep', summary: () => standIn },
    },
  })

const desk = defineAggregate({
  type: 'desk',
  emptyState: {},
  handle: (_, command) => command,
  apply: state => state,
})

/** Its events have no subject, and its results name the people that it has loaded. */
const review = (outside: Outside) =>
  defineActivity({
    name: 'review',
    filter: { aggregateTypes: ['desk'] },
    timeoutMs: 8000,
    async handle({ aggregate: { id: review }, data: { accounts } }, { load }) {
      // An attempt that has begun may still wait for its loads when another one records its result.
      outside.beginReview(review)
      const names = []
      for (const id of accounts) names.push((await load('account', id)).state.cards[0].name)
      await outside.review()
      return [
        // The runtime records that this address is taken.
        send('account', `twin-${review}`, { type: 'SignedUp', data: { email: founderAddress, cards: [] } }),
        send('ledger', 'main', { type: 'Credit', data: { review } }),
        ...accounts.map((id, at) =>
          send('account', id, { type: 'Reviewed', data: { review, summary: names[at] } }),
        ),
      ]
    },
    rejected: () => [],
  })

/** It fails when an address is used again, until a rebuild has removed the former holder. */
const directory = defineQuery({
  name: 'directory',
  filter: { aggregateTypes: ['account'], eventTypes: ['SignedUp'] },
  init: db => void db.exec('create table if not exists accounts (id text, email text unique, cards text)'),
  handle(id, events, { db }) {
    for (const { data } of events)
      db.prepare('insert into accounts values (?, ?, ?)').run(id, data.email, JSON.stringify(data.cards))
  },
  answer: { all: db => db.prepare('select * from accounts order by id').all() },
})

/** It keeps the payments of deleted accounts, which a rebuild would lose. */
const revenue = defineQuery({
  name: 'revenue',
  filter: { aggregateTypes: ['account'], eventTypes: ['SignedUp', 'Paid', 'glyn.Removed'] },
  init: db =>
    void db.exec(`create table if not exists patrons (id text, name text);
      create table if not exists payments (payment text)`),
  handle(id, events, { db }) {
    for (const { type, data } of events) {
      if (type === 'Paid') db.prepare('insert into payments values (?)').run(data.payment)
      else if (type === 'glyn.Removed') db.prepare('delete from patrons where id = ?').run(id)
      else if (data.plan === 'patron')
        db.prepare('insert into patrons values (?, ?)').run(id, data.cards[0].name)
    }
  },
  answer: {
    all: db => ({
      patrons: db.prepare('select * from patrons order by id').all(),
      payments: db.prepare('select payment from payments').pluck().all(),
    }),
  },
})

/** Returns the options of a node that runs the theatre and its club. */
export function applicationWith(layout: Layout, outside: Outside, release: number) {
  const theatre = theatreWith(layout, outside)
  return {
    ...theatre,
    aggregates: [...theatre.aggregates, account(release), desk],
    handlers: [...theatre.handlers, review(outside)],
    queries: [...theatre.queries, directory, revenue],
  }
}
