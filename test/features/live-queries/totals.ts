// The query that the tests of live queries watch, and helpers that read a watch.
import type { NodeApi } from '../../../src/api/node-api.ts'
import type { WatchUpdate } from '../../../src/api/streams/watch-api.ts'
import { type AnyQuery, defineQuery } from '../../../src/readers/query/define-query.ts'

/** Keeps the total of each counter. A message sets the total of the counter `note`. */
export const totals = (answers: AnyQuery['answer'] = {}, fields: Partial<AnyQuery> = {}): AnyQuery =>
  defineQuery({
    name: 'totals',
    init: db => void db.exec('create table if not exists totals (id text primary key, total integer)'),
    handle(id, events, { db }) {
      const upsert =
        'insert into totals values (?, ?) on conflict do update set total = total + excluded.total'
      for (const { type, data } of events) if (type === 'Added') db.prepare(upsert).run(id, data.by)
    },
    onMessage: ({ data }, { db }) => void db.prepare(`replace into totals values ('note', ?)`).run(data),
    answer: { of: totalOf, ...answers },
    ...fields,
  })

export const totalOf = (db, { id }): number =>
  db.prepare('select total from totals where id = ?').pluck().get(id) ?? 0

export const add = (node: Pick<NodeApi, 'execute'>, id: string, by = 1) =>
  node.execute('counter', id, { type: 'Add', data: { by } })

/** Returns a function that reads the next update. */
export function reader(watch: AsyncIterable<WatchUpdate>): () => Promise<WatchUpdate> {
  const iterator = watch[Symbol.asyncIterator]()
  return async () => (await iterator.next()).value
}

/** Reads a watch in the background. */
export function record(watch: AsyncIterable<WatchUpdate>) {
  const seen = {
    updates: [] as WatchUpdate[],
    answers: [] as unknown[],
    error: undefined as unknown,
    isOver: false,
  }
  const read = async (): Promise<void> => {
    for await (const update of watch) {
      seen.updates.push(update)
      if (update.isChanged) seen.answers.push(update.answer)
    }
  }
  void read()
    .catch(error => {
      seen.error = error
    })
    .finally(() => {
      seen.isOver = true
    })
  return seen
}
