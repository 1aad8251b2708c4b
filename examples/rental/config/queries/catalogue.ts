// Full-text search over the names of items, one page at a time.
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import item from '../aggregates/item.ts'

/** Turns what a user has typed into prefixes that must all match. Quotes, `-` and `OR` would otherwise be FTS5 syntax. */
const toMatch = (text: string): string =>
  (text.match(/[\p{L}\p{M}\p{N}]+/gu) ?? []).map(word => `"${word}"*`).join(' ')

export default defineQuery({
  name: 'catalogue',
  filter: { aggregates: [item], eventTypes: ['Added', 'Adopted', 'Renamed'] },
  init(db) {
    db.exec(`
      create table if not exists items (
        number integer primary key, id text not null unique, name text not null collate nocase) strict;
      create index if not exists items_by_name on items (name, id);
      create virtual table if not exists words using fts5 (name)`)
  },
  handle(id, events, { db }) {
    const save = db.prepare(
      'insert into items (id, name) values (?, ?) on conflict (id) do update set name = excluded.name',
    )
    const index = db.prepare('replace into words (rowid, name) select number, name from items where id = ?')
    for (const { data } of events) save.run(id, data.name)
    index.run(id)
  },
  answer: {
    search: defineAnswer({
      parameters: z.object({
        text: z.string().max(200).default(''),
        limit: z.coerce.number().int().min(1).max(100).default(20),
        cursor: z.tuple([z.string(), z.string()]).default(['', '']),
      }),
      answer(db, { text, limit, cursor: [name, id] }) {
        const match = toMatch(text)
        const sql = `
          select id, name from items
          where (name, id) > (:name, :id)
          ${match && 'and number in (select rowid from words where words match :match)'}
          order by name, id limit :limit + 1`
        // The extra row shows whether there is another page.
        const rows = db.prepare(sql).all({ name, id, match, limit }) as { id: string; name: string }[]
        const last = rows.length > limit ? rows[limit - 1] : undefined
        const next: [string, string] | null = last ? [last.name, last.id] : null
        return { items: rows.slice(0, limit), next }
      },
    }),
  },
})
