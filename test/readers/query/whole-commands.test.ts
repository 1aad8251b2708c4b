// A runner's transactions end between commands, however its pages, its time or its transaction end.
import t from 'tap'
import { packEvents, unpackEvents } from '../../../src/readers/query/packed-events.ts'
import { failOn, heads, openRunner, park, raise } from './open-runner.ts'

/** `commit` appends one command with an entry for each id, and returns the head. The type of an entry `hidden` is unwanted. */
async function open(t, query, settings = {}) {
  const runner = await openRunner(t, {
    query: { filter: { aggregateTypes: ['bank_account'] }, ...query },
    settings,
  })
  const { source, reports, send } = runner
  await send({ type: 'complete', positions: [] })
  const commit = (ids: string[], partition = 1) => {
    const indexes = ids.map(id =>
      source.append(partition, { id, events: [['Added', {}]], ...(id === 'hidden' && { type: 'other' }) }),
    )
    for (const event of source
      .all()
      .filter(one => one.partition === partition && indexes.includes(one.index))) {
      Object.assign(event, { commandId: `command-${indexes[0]}`, timeMs: indexes[0] })
      if (event.index !== indexes.at(-1)) event.isWithNext = true
    }
    return { partition, index: indexes.at(-1), readable: 0 }
  }
  const routed = head => ({
    ...head,
    routed: { afterIndex: 0, events: source.all().filter(({ partition }) => partition === head.partition) },
  })
  /** Answers all reads, with one entry per page. */
  const serveEntries = async () => {
    for (let at = 0; at < reports('read').length; at += 1) {
      const { id, partition, afterIndex } = reports('read')[at]
      const { events, throughIndex } = await source.read(partition, { afterIndex, limit: 1 })
      await send({
        type: 'events',
        id,
        events: events.filter(one => one.aggregateType !== 'other'),
        throughIndex,
      })
    }
  }
  const checkpoints = (partition = 1) =>
    reports('progress').flatMap(one => (one.partition === partition ? one.index : []))
  return { ...runner, commit, routed, serveEntries, checkpoints }
}

for (const order of [undefined, 'partition'])
  t.test(`with the order ${order ?? 'causal'}`, async t => {
    t.test('the time limit ends a transaction after a command', async t => {
      const handle = () => {
        runner.seen.workedMs += 1000
      }
      const runner = await open(t, { order, handle })
      const { send, commit, routed, checkpoints } = runner
      // The same aggregate ends one command and begins the next.
      commit(['a'])
      commit(['a', 'b', 'c'])
      await send(unpackEvents(packEvents(heads(routed(commit(['c', 'a']))))))
      t.strictSame(checkpoints(), [1, 4, 6])
    })

    t.test('a batch size ends a transaction after a command, in every partition', async t => {
      const { send, commit, routed, checkpoints, serveEntries } = await open(
        t,
        { order },
        { batchEventsMax: 5 },
      )
      commit(['a', 'b', 'c'], 2)
      await send(heads(routed(commit(['a', 'b', 'c'])), routed(commit(['d', 'e', 'f'], 2))))
      await serveEntries()
      t.strictSame(checkpoints(), [3])
      t.strictSame(
        checkpoints(2).filter(index => index !== 3),
        [6],
      )
    })

    t.test('pages are joined, also if the filter hides the middle or the end of a command', async t => {
      const { send, commit, checkpoints, serveEntries, seen } = await open(
        t,
        { order },
        { batchEventsMax: 2 },
      )
      commit(['a', 'hidden', 'b', 'c'])
      commit(['a', 'b', 'hidden'])
      await send(heads(commit(['a', 'b', 'hidden'])))
      await serveEntries()
      t.strictSame(checkpoints(), [4, 7, 10])
      t.strictSame(seen.handled, [1, 3, 4, 5, 6, 8, 9])
    })

    t.test('a lost transaction is narrowed down to a whole command, and names the entry', async t => {
      const { send, commit, routed, checkpoints, reports, seen } = await open(t, {
        order,
        init: db => db.exec('create table if not exists ids (id text unique on conflict rollback)'),
        handle: (id, _events, { db }) => void db.prepare('insert into ids values (?)').run(id),
      })
      commit(['a', 'b'])
      await send(heads(routed(commit(['c', 'd', 'a', 'e']))))
      t.strictSame(checkpoints(), [2])
      t.strictSame(seen.databases[0].prepare('select id from ids').pluck().all(), ['a', 'b'])
      t.match(reports('failed'), [{ by: 'handler', entryIndex: 5 }])
    })

    t.test('a savepoint that the handler leaves open ends with its command', async t => {
      const { send, commit, routed, checkpoints, reports, seen } = await open(t, {
        order,
        init: db => db.exec('create table if not exists ids (id text)'),
        handle(id, _events, { db }) {
          if (id === 'a') db.exec('savepoint mine')
          if (id === 'c') db.exec('rollback to mine')
          db.prepare('insert into ids values (?)').run(id)
        },
      })
      commit(['a', 'b'])
      await send(heads(routed(commit(['c', 'd']))))
      t.strictSame(checkpoints(), [2])
      t.strictSame(seen.databases[0].prepare('select id from ids').pluck().all(), ['a', 'b'])
      t.match(reports('failed'), [{ error: { message: /no such savepoint/ } }])
    })

    t.test('after a crash, each entry of a command is a call of its own, in one transaction', async t => {
      const { send, commit, routed, checkpoints, reports } = await open(t, { order }, { suspects: [[1, 2]] })
      await send(heads(routed(commit(['a', 'b']))))
      t.strictSame(
        reports('begin').map(({ batch }) => [batch.isAlone, batch.entryIndex]),
        [
          [false, undefined],
          [true, 1],
          [true, 2],
        ],
      )
      t.strictSame(checkpoints(), [2])
    })

    t.test(
      'a batch of several commands is one call, so that a crash blames none of their entries',
      async t => {
        const { send, commit, routed, reports } = await open(t, { order })
        commit(['a', 'b'])
        await send(heads(routed(commit(['c', 'd']))))
        t.strictSame(
          reports('begin').map(({ batch }) => batch),
          [{ partition: 1, throughIndex: 4, isAlone: false }],
        )
      },
    )

    t.test('if an entry cannot be parked, the earlier entries of its command stay hidden', async t => {
      const { send, commit, serveEntries, checkpoints, seen } = await open(t, {
        order,
        onError: 'park',
        init: db => db.exec('create table if not exists ids (id text)'),
        handle: (id, _events, { db }) =>
          id === 'b' ? raise(new Error('broken')) : void db.prepare('insert into ids values (?)').run(id),
      })
      failOn(seen.databases[0], 'insert on glyn_parked')
      const { failure, ...message } = park(1)
      await send(heads(commit(['a', 'b', 'c'])), { ...message, failure: { ...failure, entryIndex: 2 } })
      await serveEntries()
      t.strictSame([checkpoints(), seen.databases[0].prepare('select id from ids').all()], [[], []])
    })

    t.test('a failure that names no entry parks the whole command', async t => {
      const { send, commit, serveEntries, reports } = await open(t, { order, onError: 'park' })
      commit(['a', 'b'])
      await send(heads(commit(['c'])), park(1))
      await serveEntries()
      t.match(reports('parked'), [{ counts: { failed: 2 }, note: /with the other entries of its command/ }])
    })
  })
