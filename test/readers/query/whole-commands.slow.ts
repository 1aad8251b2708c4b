// On whole nodes, a query shows all the entries of a command or none.
import t from 'tap'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { raise } from './open-runner.ts'
import { account, give, moves } from './transfers.ts'

for (const order of [undefined, 'partition', 'cluster']) {
  const name = `with the order ${order ?? 'causal'}`

  t.test(`${name}, a failing entry hides its command until it succeeds`, t =>
    onVirtualTime(t, async world => {
      let broken = 'g/c'
      const query = moves({ order }, id => id === broken && raise(new Error('broken')))
      const node = await world.start('a', { aggregates: [account], queries: [query], partitions: 2 })
      await node.execute('account', 'g/b', give([]))
      await node.execute('account', 'g/a', give(['g/b', 'g/c', 'g/d']))
      await world.advance(3000)
      t.strictSame(await node.query('moves', 'ids'), ['g/b'])
      t.match((await node.failures.list()).owners[0].failures, [{ event: 'account/g/c/1', state: 'failing' }])
      broken = ''
      await world.advance(10_000)
      t.strictSame(await node.query('moves', 'ids'), ['g/b', 'g/b', 'g/c', 'g/d', 'g/a'])
    }),
  )

  t.test(`${name}, only the failing entries are parked or held`, t =>
    onVirtualTime(t, async world => {
      const calls = { 'g/c': 0, 'g/e': 0 }
      const fail = id => id in calls && ++calls[id] <= 3 && raise(new Error('broken'))
      const query = moves({ order, onError: 'park', attempts: 3 }, fail)
      const node = await world.start('a', { aggregates: [account], queries: [query], partitions: 2 })
      await node.execute('account', 'g/a', give(['g/b', 'g/c', 'g/d', 'g/e']))
      await node.execute('account', 'g/f', give(['g/c']))
      await world.advance(5000)
      t.strictSame(await node.query('moves', 'ids'), ['g/b', 'g/d', 'g/a', 'g/f'])
      t.match((await node.queries.parked('moves')).entries, [
        { aggregate: { id: 'g/c' }, state: 'failed', attempts: 3 },
        { aggregate: { id: 'g/e' }, state: 'failed', attempts: 3 },
        { aggregate: { id: 'g/c' }, state: 'held' },
      ])
      await node.failures.retry({ kind: 'query', name: 'moves', all: true })
      t.strictSame(await node.query('moves', 'sum'), { moves: 7, cents: 0 })
    }),
  )

  // The trigger sees every checkpoint, so the test does not depend on the moment of a question.
  t.test(`${name}, each checkpoint is balanced, live and in a rebuild, with and without a replica`, t =>
    onVirtualTime(t, async world => {
      const sums = new Set()
      const init = db => {
        db.exec('create table if not exists moves (id text, cents integer)')
        db.function('checkpoint', cents => void sums.add(cents))
        if (db.prepare("select 1 from sqlite_master where name = 'glyn_checkpoint'").get() === undefined)
          return
        for (const change of ['insert', 'update'])
          db.exec(`create temp trigger on_${change} after ${change} on glyn_checkpoint
                   begin select checkpoint((select total(cents) from moves)); end`)
      }
      const options = { aggregates: [account], queries: [moves({ order, init })], partitions: 2, replicas: 1 }
      const a = await world.start('a', options)
      const b = await world.start('b', options)
      await world.advance(5000)
      const others = (group: string, count: number) =>
        Array.from({ length: count }, (_, at) => `${group}/${at}`)
      await Promise.all([
        // This command exceeds every page, including the router's.
        a.execute('account', 'g/a', give(others('g', 70), 30)),
        ...Array.from({ length: 90 }, (_, at) =>
          a.execute('account', `g${at % 6}/a`, give(others(`g${at % 6}`, 6))),
        ),
      ])
      for (const node of [a, b]) {
        await world.advance(2000)
        t.strictSame(await node.query('moves', 'sum'), { moves: 2731, cents: 0 })
        await node.queries.rebuild('moves')
        await world.advance(2000)
        t.strictSame(await node.query('moves', 'sum'), { moves: 2731, cents: 0 })
      }
      t.strictSame([...sums], [0])
    }),
  )
}
