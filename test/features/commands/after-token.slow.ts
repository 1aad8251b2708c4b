// Read-your-writes: an answer after the token of a command includes that command, on any node.

import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { add, required, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const clients = 6
const steps = 60
const ids = ['a', 'b', 'c', 'd', 'e']

const counts = defineQuery<{ type: 'Added'; data: { by: number } }>({
  name: 'counts',
  init: db =>
    void db.exec('create table if not exists counts (id text primary key, events integer, total integer)'),
  handle(id, events, { db }) {
    const add = db.prepare(
      'insert into counts values (?, 1, ?) on conflict do update set events = events + 1, total = total + excluded.total',
    )
    for (const { data } of events) add.run(id, data.by)
  },
  answer: {
    get: (db, { id }: { id: string }) =>
      db.prepare('select events, total from counts where id = ?').get(id) ?? { events: 0, total: 0 },
  },
})

interface Answer {
  readonly events: number
}

t.test('an answer after a token is never stale, on any node', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 4, queries: [counts] }
    await startMember(world, 'a', options)
    await startMember(world, 'b', options)
    // This node has no replicas, so its query depends on the events that others send.
    await startMember(world, 'reader', { ...options, role: 'query' })
    const pick = <Value>(values: readonly Value[]): Value =>
      required(values[Math.floor(world.random() * values.length)])
    const eventsOf = async (node: GlynNode, id: string, options = {}): Promise<number> =>
      ((await node.query('counts', 'get', { id }, options)) as Answer).events
    const stale: string[] = []
    let asked = 0

    /** Sends each command to one random node, and asks another for its effect. */
    async function client(): Promise<void> {
      for (let step = 0; step < steps; step += 1) {
        const id = pick(ids)
        const outcome = await pick(world.nodes()).execute('counter', id, add(1))
        if (outcome.type !== 'accepted') throw new Error(`rejected: ${outcome.message}`)
        const events = await eventsOf(pick(world.nodes()), id, { after: outcome.token })
        asked += 1
        if (events < outcome.sequence)
          stale.push(`${id} after ${outcome.token}: ${events} of ${outcome.sequence} events`)
        if (step % 20 !== 0) continue
        const { partition, index } = outcome.position
        const ahead = { after: `${partition}:${index + 1_000_000}`, timeoutMs: 5 }
        await t.rejects(
          eventsOf(pick(world.nodes()), id, ahead),
          { code: 'QUERY_LAGGING' },
          'a token ahead of the log gets no answer',
        )
      }
    }
    await Promise.all(Array.from({ length: clients }, client))
    t.same(stale, [])
    t.equal(asked, clients * steps)
    for (const node of world.nodes())
      await world.until(async () => {
        const counted = await Promise.all(ids.map(id => eventsOf(node, id)))
        return counted.reduce((sum, events) => sum + events) === asked
      }, `${node.peerId} has counted every event once`)
  }),
)
