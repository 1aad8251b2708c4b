// A query with `order: 'cluster'` takes the partitions in turn, as the cuts say: in large batches, after failures, and when its thread ends.
import t from 'tap'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import { createMemorySource, type MemorySource } from './memory-source.ts'
import { directoryOf, until, withHost } from './with-host.ts'

const partitions = 5
const rounds = 60

/** Each round appends to some partitions, and ends with a cut in partition 1. */
function history(): { readonly source: MemorySource; readonly order: readonly string[] } {
  const source = createMemorySource()
  const cuts: StoredEvent[] = []
  const order: string[] = []
  for (let round = 1; round <= rounds; round += 1) {
    const reaches: [number, number][] = []
    const own: string[] = []
    for (let partition = partitions; partition >= 1; partition -= 1) {
      if ((round * partition) % 3 === 0) continue
      const id = `p${partition}-${round}`
      const index = source.append(partition, { id, events: [['Done', { round }]] })
      if (partition === 1) own.push(`bank_account/${id}/1`)
      else {
        reaches.push([partition, index])
        order.push(`bank_account/${id}/1`)
      }
    }
    order.push(...own)
    const index = source.appendNoop(1)
    const data = JSON.stringify({ reaches })
    cuts.push({ ...({} as StoredEvent), partition: 1, index, data })
  }
  const readCuts = async (afterIndex: number) => ({
    events: cuts.filter(({ index }) => index > afterIndex).slice(0, 7),
    throughIndex: source.heads().get(1) ?? 0,
  })
  return { source: { ...source, readCuts }, order }
}

const query = (body: string, more = ''): string => `
import { existsSync, writeFileSync } from 'node:fs'
const once = (name, action) => { if (!existsSync(name)) { writeFileSync(name, ''); action() } }
export default {
  name: 'seen',
  order: 'cluster',
  ${more}
  init: db => db.exec('create table if not exists seen (place integer primary key, id text unique)'),
  handle(aggregateId, events, { db }) {
    for (const { id, aggregate } of events) {
      ${body}
      db.prepare('insert into seen (id) values (?)').run(id)
    }
  },
  answer: { all: db => db.prepare('select id from seen order by place').pluck().all() },
}
`

const cases: Record<string, { readonly body: string; readonly more?: string; readonly without?: string }> = {
  'without trouble': { body: '' },
  'when an event fails and is tried again': {
    body: `if (aggregate.id === 'p4-20') once(FILE, () => { throw new Error('not now') })`,
  },
  'when an event ends the thread': {
    body: `if (aggregate.id === 'p4-20') once(FILE, () => process.exit(3))`,
  },
  'when an event is put aside': {
    body: `if (aggregate.id === 'p4-20') throw new Error('never')`,
    more: `onError: 'park', attempts: 2,`,
    without: 'bank_account/p4-20/1',
  },
}

for (const [name, { body, more = '', without }] of Object.entries(cases)) {
  t.test(`the order holds ${name}`, async t => {
    const { source, order } = history()
    const file = JSON.stringify(`${directoryOf(t)}/once`)
    const files = { 'seen.mjs': query(body.replace('FILE', file), more) }
    const { host, status } = await withHost(t, { files, source })
    await until(() => status('seen').lag === 0, { see: () => status('seen') })
    const wanted = order.filter(id => id !== without)
    t.same(await host.ask('seen', 'all', {}, { timeoutMs: 30_000 }), wanted)
    t.ok(wanted.length > 150, `${wanted.length} events`)
    t.equal(status('seen').parked, without === undefined ? 0 : 1)
  })
}

for (const isGlobal of [true, false])
  t.test(
    `of large events few are held at once, however short the ${isGlobal ? 'turns' : 'runs of a merge'} are`,
    async t => {
      const source = createMemorySource()
      const cuts: StoredEvent[] = []
      const text = 'x'.repeat(250_000)
      for (let round = 1; round <= 10; round += 1) {
        const reaches: [number, number][] = []
        for (let partition = 2; partition <= 40; partition += 1) {
          const index = source.append(partition, {
            id: `p${partition}-${round}`,
            events: [['Done', { text }]],
          })
          reaches.push([partition, index])
        }
        const index = source.appendNoop(1)
        cuts.push({ ...({} as StoredEvent), partition: 1, index, data: JSON.stringify({ reaches }) })
      }
      const readCuts = async (afterIndex: number) => ({
        events: cuts.filter(({ index }) => index > afterIndex),
        throughIndex: source.heads().get(1) ?? 0,
      })
      const { host, status, lines } = await withHost(t, {
        files: { 'seen.mjs': query('', isGlobal ? '' : 'order: undefined,') },
        source: { ...source, readCuts },
        limits: { memoryMbMax: 64 },
      })
      await until(() => status('seen').lag === 0, { see: () => [status('seen'), lines.at(-1)] })
      t.equal(((await host.ask('seen', 'all', {}, { timeoutMs: 30_000 })) as string[]).length, 390)
      t.same(
        lines.filter(({ level }) => level === 'warn' || level === 'error'),
        [],
      )
    },
  )
