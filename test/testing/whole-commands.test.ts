// The tools that build a read model outside a node also commit between commands.
import t from 'tap'
import { buildReadModel, closeReadModels } from '../../src/offline/check/queries/build-read-model.ts'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { normalizeQuery } from '../../src/readers/query/query-declaration.ts'
import { toStoredEvent } from '../../src/store/event-envelope.ts'
import { givenEvents } from '../../src/testing/index.ts'

/** The loan's entry precedes the book's, so a commit between them violates the constraint. */
const loans = defineQuery({
  name: 'loans',
  init: db =>
    db.exec(`pragma foreign_keys = on;
      create table if not exists book (id text primary key);
      create table if not exists loan (book text references book deferrable initially deferred)`),
  handle(_id, [{ aggregate }], { db }) {
    db.prepare(`insert into ${aggregate.type} values ('dune')`).run()
  },
})
const events = ['loan', 'book'].map(type => ({
  aggregate: { type, id: 'g/1' },
  type: 'Added',
  data: {},
  commandId: 'lend',
}))

t.test('givenEvents redelivers whole commands', async t => {
  await t.resolves(givenEvents(loans, events).thenRedeliveryChangesNothing())
})

t.test('check does not commit between two pages of one command', async t => {
  const envelope = { sequence: 1, version: 1, metadata: {}, time: '2026-01-01T00:00:00.000Z' }
  const rows = events.map((event, at) =>
    toStoredEvent({ ...envelope, ...event, position: { partition: 1, index: at + 1 } }, 0),
  )
  const context = {
    history: { count: () => rows.length, inOrder: () => [rows] },
    code: {
      run: action => action(),
      async each(pages, _name, action) {
        for (const page of pages) for (const item of page) action(item)
      },
    },
    onProgress() {},
  }
  const openModels = []
  t.teardown(() => closeReadModels(openModels))
  t.match(await buildReadModel(context, { aggregates: new Map() }, normalizeQuery(loans), { openModels }), {
    type: 'built',
    events: 2,
  })
})
