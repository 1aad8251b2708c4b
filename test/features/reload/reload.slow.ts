// Files of code that change while a node runs: with `reload` they count at once; else the log says that they do not.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import type { Log } from '../../../src/core/log.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { eventually } from '../../support/eventually.ts'

const counter = (apply: string): string => `import { defineAggregate } from 'glyn-node'
import { factor } from '../factor.ts'
export default defineAggregate({
  type: 'counter',
  emptyState: { total: 0 },
  handle: (_, { data }) => ({ type: 'Added', data }),
  apply: (state, event) => ${apply},
})`
const sums = counter('({ total: state.total + factor * event.data.by })')

const handler = (word: string): string => `export default {
  name: 'teller', filter: { aggregateTypes: ['counter'] },
  handle: event => console.log('${word}', event.data.by),
}`

const process = (id: string): string => `import { defineProcess, send } from 'glyn-node'
export default defineProcess({
  name: 'copier', filter: { aggregateTypes: ['counter'] }, emptyState: null,
  correlate: event => (event.aggregate.id === 'watched' ? 'one' : null),
  react: (_, event) => [send('counter', '${id}', { type: 'Add', data: event.data })],
})`

async function startNode(t: Test, reload: boolean) {
  const config = t.testdir({
    'factor.ts': 'export const factor = 1',
    aggregates: { 'counter.ts': sums },
    queries: {},
    handlers: { 'teller.ts': handler('first') },
    processes: { 'copier.ts': process('copy') },
  })
  const lines: string[] = []
  const say = (_: unknown, text: string): void => void lines.push(text)
  const log: Log = { debug() {}, info: say, warn: say, error: say }
  const options = { topic: 'reload', dataDirectory: null, partitions: 1, log }
  const node = await createNode({ ...options, configDirectory: config, reload })
  t.teardown(() => node.close())
  return {
    node,
    lines,
    write: (file: string, text: string) => writeFileSync(join(config, file), text),
    remove: (file: string) => rmSync(join(config, file)),
    told: (text: string) =>
      eventually(
        () => lines.some(line => line.includes(text)),
        () => `it says ${JSON.stringify(text)}:\n${lines.join('\n')}`,
      ),
  }
}

const add = (node: GlynNode, id: string, by: number) =>
  node.execute('counter', id, { type: 'Add', data: { by } })
const totalOf = async (node: GlynNode, id: string): Promise<number> =>
  ((await node.loadAggregate('counter', id)).state as { total: number }).total

t.setTimeout(300_000)

t.test('with reload, what lies in the folders is what runs', async t => {
  const { node, lines, write, remove, told } = await startNode(t, true)
  await add(node, 'a', 2)
  t.equal(await totalOf(node, 'a'), 2)

  await t.test('a file that an aggregate imports: states are made anew', async t => {
    write('factor.ts', 'export const factor = 10')
    await told('counter: the new code is live, and matches the history')
    t.equal(await totalOf(node, 'a'), 20)
    await add(node, 'a', 1)
    t.equal(await totalOf(node, 'a'), 30)
  })

  await t.test('a file that does not load: commands say why, and where', async t => {
    write('aggregates/counter.ts', 'export default {\n  type: (((\n}')
    await told('counter: no file that loads defines it')
    await t.rejects(add(node, 'a', 1), {
      code: 'UNKNOWN_AGGREGATE_TYPE',
      message: /counter\.ts: syntax error at line 3/,
    })
    t.match((await node.status()).problems, [
      /no aggregate of that type is loaded/,
      /counter\.ts: syntax error at line 3/,
    ])
  })

  await t.test(
    'code that does not fit the history: which aggregate, which event, and where it threw',
    async t => {
      write('aggregates/counter.ts', counter('{\n    throw new Error("not so")\n  }'))
      await told('counter: the new code is live, but does not match the history of 1 of 1')
      const quarantined =
        /counter "a" is quarantined, because event 1 \(Added v1\) does not match the code: .*not so \(counter\.ts:8\)/
      t.ok(
        lines.some(line => quarantined.test(line)),
        lines.join('\n'),
      )
      await t.rejects(add(node, 'a', 1), { code: 'AGGREGATE_QUARANTINED' })
      write('aggregates/counter.ts', sums)
      await eventually(
        async () => (await totalOf(node, 'a').catch(() => 0)) === 30,
        'the corrected code reads it',
      )
      t.strictSame((await node.status()).problems, [])
    },
  )

  await t.test('new files, and files that go', async t => {
    write('aggregates/other.ts', sums.replace('counter', 'other'))
    await told('other: the new code is live')
    t.match(await node.execute('other', 'x', { type: 'Add', data: { by: 1 } }), { type: 'accepted' })
    remove('aggregates/other.ts')
    await told('other: no file defines it any more')
  })

  await t.test('handlers and processes', async t => {
    await told('first 2')
    write('handlers/teller.ts', handler('second'))
    await told('teller.ts: the new code is live')
    await add(node, 'b', 7)
    await told('second 7')
    write('processes/copier.ts', process('other-copy'))
    await told('process copier: the new code is live')
    await add(node, 'watched', 5)
    await eventually(async () => (await totalOf(node, 'other-copy')) === 50, 'the new process sends')
    t.equal(await totalOf(node, 'copy'), 0)
    write('handlers/new.ts', handler('third').replace('teller', 'new'))
    write('processes/new.ts', process('third-copy').replace('copier', 'new'))
    await told('process new: the new code is live')
    await told('handlers/new.ts: the new code is live')
    await add(node, 'watched', 6)
    await told('third 6')
    await eventually(async () => (await totalOf(node, 'third-copy')) > 0, 'a new process sends')
    t.equal(await totalOf(node, 'third-copy'), 60, 'and not because of what was before it')
    const third = lines.flatMap(line => /third \d+/.exec(line)?.[0] ?? [])
    t.strictSame([...new Set(third)], ['third 6'], 'nor is a new handler told of that')
    write('handlers/new.ts', handler('fourth').replace("'teller',", "'new', backfill: true,"))
    await told('fourth 7')
  })
})

t.test('without it, the node goes on with the code of its start, and says so once for each file', async t => {
  const { node, lines, write, told } = await startNode(t, false)
  await add(node, 'a', 2)
  write('factor.ts', 'export const factor = 10')
  await told('factor.ts has changed since this node started')
  write('factor.ts', 'export const factor = 11')
  write('processes/copier.ts', process('other-copy'))
  await told('copier.ts has changed since this node started')
  write('handlers/teller.ts', handler('second'))
  await told('teller.ts has changed since this node started')
  t.equal(lines.filter(line => line.includes('factor.ts has changed')).length, 1)
  await add(node, 'a', 1)
  t.equal(await totalOf(node, 'a'), 3)
})

for (const reload of [true, false])
  t.test(`files that are added before the first scan are ${reload ? 'loaded' : 'reported'}`, async t => {
    const { write, told, lines } = await startNode(t, reload)
    write('aggregates/early.ts', sums.replace("'counter'", "'early'"))
    write('handlers/early.ts', handler('early').replace('teller', 'early'))
    write('processes/early.ts', process('early').replace('copier', 'early'))
    const texts = reload
      ? [
          'early: the new code is live',
          'handlers/early.ts: the new code is live',
          'process early: the new code is live',
        ]
      : ['aggregates', 'handlers', 'processes'].map(folder => `${join(folder, 'early.ts')} has been added`)
    for (const text of texts) await told(text)
    t.notMatch(lines.join('\n'), /(counter|teller|copier)\.ts/, 'the files of the start do not count as new')
  })

t.test(
  'a missing import is loaded when it appears, and fixed or deleted files are no problem any more',
  async t => {
    const { node, write, remove, told } = await startNode(t, true)
    const mentions = async () =>
      (await node.status()).problems.filter(text => text.includes('late.ts')).length
    write('aggregates/late.ts', `import '../missing.ts'\n${sums.replace('counter', 'late')}`)
    write('processes/late.ts', `import '../missing.ts'\n${process('late').replace('copier', 'late')}`)
    write('handlers/late.ts', 'export default (((')
    await eventually(async () => (await mentions()) >= 3, 'the three files are problems')
    write('missing.ts', '')
    remove('handlers/late.ts')
    await told('process late: the new code is live')
    await eventually(async () => (await mentions()) === 0, 'the problems are gone')
    t.match(await node.execute('late', 'x', { type: 'Add', data: { by: 1 } }), { type: 'accepted' })
  },
)

t.test('a deleted handler or process manager stops, and misses no event if it returns', async t => {
  const { node, lines, write, remove, told } = await startNode(t, true)
  const add = (by: number) => node.execute('counter', 'watched', { type: 'Add', data: { by } })
  const isCopied = (id: string, total: number) => async () =>
    (await node.loadAggregate('counter', id).catch(() => null))?.state.total === total
  const calls = () => lines.filter(line => /^(first|second) \d/.test(line))
  await add(1)
  await eventually(() => calls().length === 2, 'the event and its copy are handled')
  // A call logs before it returns, and is repeated if the deletion cuts it off.
  await eventually(
    async () => (await node.status()).reactions.some(({ name, lag }) => name === 'teller' && lag === 0),
    'both calls have returned',
  )
  remove('handlers/teller.ts')
  remove('processes/copier.ts')
  await told('teller.ts was deleted')
  await told('copier.ts was deleted')
  t.same((await node.status()).reactions, [])
  await add(2)
  write('handlers/renamed.ts', handler('second'))
  await told('second 2')
  write('processes/renamed.ts', process('later'))
  await eventually(isCopied('later', 2), 'the new code gets the event')
  await eventually(() => calls().length >= 4, 'the second copy is handled')
  t.same(calls(), ['first 1', 'first 1', 'second 2', 'second 2'])
  t.ok(await isCopied('copy', 1)(), 'the deleted code has not run')
})

t.test('a process manager stops when its file defines another name', async t => {
  const { node, write, told } = await startNode(t, true)
  write('processes/copier.ts', process('copy').replace('copier', 'other'))
  await told('process other: the new code is live')
  t.same(
    (await node.status()).reactions.map(({ name }) => name),
    ['teller', 'other'],
  )
})

t.test('a call that the deletion of its file cuts off does not count as a failure', async t => {
  const { node, write, remove, told } = await startNode(t, true)
  const skipping = (body: string) =>
    `export default { name: 'slow', startFrom: 'beginning', onError: 'skip', attempts: 1, handle() { ${body} } }`
  await node.execute('counter', 'c', { type: 'Add', data: { by: 1 } })
  write('handlers/slow.ts', skipping("console.log('hanging'); return new Promise(() => {})"))
  await told('hanging')
  remove('handlers/slow.ts')
  write('handlers/quick.ts', skipping("console.log('called again')"))
  await t.resolves(told('called again'))
})

t.test('an event that waited for a broken aggregate is delivered only if the filter wants it', async t => {
  const { node, lines, write, told } = await startNode(t, true)
  const naming = sums.replace("(_, { data }) => ({ type: 'Added', data })", '(_, command) => command')
  write('aggregates/named.ts', naming.replace("'counter'", "'named'"))
  await told('named: the new code is live')
  for (const type of ['Unwanted', 'Wanted']) await node.execute('named', 'n', { type, data: { by: 1 } })
  write('aggregates/named.ts', 'export default (((')
  await told('named: no file that loads defines it')
  write(
    'handlers/picky.ts',
    `export default { name: 'picky', startFrom: 'beginning', filter: { eventTypes: ['Wanted'] }, handle: ({ type }) => console.log('got', type) }`,
  )
  await told('cannot be determined')
  write('aggregates/named.ts', naming.replace("'counter'", "'named'"))
  await told('got Wanted')
  t.same(
    lines.filter(line => line.startsWith('got ')),
    ['got Wanted'],
  )
})

const versioned = (more: string): string =>
  sums.replace("'counter'", "'named'").replace('emptyState:', `${more} emptyState:`)
const inCents = 'upcast: { Added: [({ by }) => ({ by, cents: 100 * by })] },'

t.test('an event that waited for a broken aggregate arrives upcast by the corrected code', async t => {
  const { node, lines, write, told } = await startNode(t, true)
  write('aggregates/named.ts', versioned('').replace("type: 'Added'", "type: 'Put'"))
  await told('named: the new code is live')
  await node.execute('named', 'n', { type: 'Add', data: { by: 3 } })
  write('aggregates/named.ts', 'export default (((')
  await told('named: no file that loads defines it')
  write(
    'handlers/picky.ts',
    `export default { name: 'picky', startFrom: 'beginning', filter: { aggregateTypes: ['named'], eventTypes: ['Added'] },
      handle: ({ type, data }) => console.log('got', type, data.cents) }`,
  )
  await told('cannot be determined')
  write('aggregates/named.ts', versioned(inCents.replace('{ Added', "{ Put: { to: 'Added' }, Added")))
  await told('got ')
  t.same(
    lines.filter(line => line.startsWith('got ')),
    ['got Added 300'],
  )
})

t.test('every reader that retries an event gets it upcast by the reloaded code', async t => {
  const { node, write, told } = await startNode(t, true)
  const reads = "startFrom: 'beginning', filter: { aggregateTypes: ['named'] }"
  const needsCents = (name: string): string =>
    `if (event.data.cents === undefined) throw new Error('${name} needs cents')`
  write('aggregates/named.ts', versioned(''))
  await told('named: the new code is live')
  await node.execute('named', 'n', { type: 'Add', data: { by: 3 } })
  for (const [name, more] of Object.entries({ plain: '', concurrent: 'concurrency: 2,' }))
    write(
      `handlers/${name}.ts`,
      `export default { name: '${name}', ${reads}, ${more}
        handle(event) { ${needsCents(name)}; console.log('${name} got', event.data.cents) } }`,
    )
  write(
    'processes/booking.ts',
    `import { defineProcess, send } from 'glyn-node'
    export default defineProcess({ name: 'booking', ${reads}, onError: 'retry', emptyState: null, correlate: () => 'one',
      react(_, event) { ${needsCents('booking')}; return [send('counter', 'book', { type: 'Add', data: { by: event.data.cents } })] } })`,
  )
  const failing = async () => (await node.status()).reactions.filter(({ state }) => state === 'retrying')
  await eventually(async () => (await failing()).length === 3, 'all three fail')
  const filter = { aggregateTypes: ['named'] }
  await node.consumers.create('ordered', { from: 'start', order: 'cluster', filter })
  const first = await node.consumers.pull('ordered', { timeoutMs: 60_000 })
  t.same(first.events[0].data, { by: 3 })

  write('aggregates/named.ts', versioned(inCents))
  for (const name of ['plain', 'concurrent']) await told(`${name} got 300`)
  await eventually(async () => (await totalOf(node, 'book')) === 300, 'the process manager has the cents')
  await node.consumers.nack('ordered', first.lease)
  const again = await node.consumers.pull('ordered', { timeoutMs: 60_000 })
  t.same(again.events[0].data, { by: 3, cents: 300 })
})

t.test('lagging queries and subscriptions get their events upcast by the reloaded code', async t => {
  const { node, write, told } = await startNode(t, true)
  write('aggregates/named.ts', versioned(''))
  await told('named: the new code is live')
  const kinds = { failing: '', ordered: "order: 'cluster',", paused: '' }
  for (const [name, more] of Object.entries(kinds))
    write(
      `queries/${name}.ts`,
      `export default { name: '${name}', filter: { aggregateTypes: ['named'] }, ${more}
        init: db => db.exec('create table got (cents)'),
        handle(_, events, { db }) {
          for (const { data } of events) {
            if (data.cents === undefined) throw new Error('${name} needs cents')
            db.prepare('insert into got values (?)').run(data.cents)
          }
        },
        answer: { all: db => db.prepare('select cents from got').pluck().all() } }`,
    )
  const got = (name: string) => node.query(name, 'all', {}, { after: 'now', timeoutMs: 60_000 })
  for (const name of Object.keys(kinds))
    await eventually(() => got(name).catch(() => false), `${name} answers`)
  await node.queries.pause('paused')
  const options = { upcast: true, filter: { aggregateTypes: ['named'] } }
  const [eager, idle] = [1, 2].map(() => node.subscribe({ from: 'now', ...options })[Symbol.asyncIterator]())
  const firsts = [eager.next(), idle.next()]
  await node.execute('named', 'n', { type: 'Add', data: { by: 3 } })
  await Promise.all(firsts)
  await node.execute('named', 'n', { type: 'Add', data: { by: 4 } })
  t.same((await eager.next()).value.data, { by: 4 }, 'the second event was read by the earlier code')
  for (const name of ['failing', 'ordered']) await told(`${name} needs cents`)

  write('aggregates/named.ts', versioned(inCents))
  for (const name of ['failing', 'ordered']) t.same(await got(name), [300, 400], name)
  await node.queries.resume('paused')
  t.same(await got('paused'), [300, 400], 'paused')
  t.same((await idle.next()).value.data, { by: 4, cents: 400 }, 'subscription')
})

t.test('a version of a query that is being built starts over with reloaded upcasters', async t => {
  const { node, write, told } = await startNode(t, true)
  const query = (
    field: string,
  ): string => `export default { name: 'amounts', filter: { aggregateTypes: ['named'] },
    init: db => db.exec('create table got (amount)'),
    handle(_, [{ data }], { db }) {
      if (data.${field} === undefined) throw new Error('it needs ${field}')
      db.prepare('insert into got values (?)').run(data.${field})
    },
    answer: { first: db => db.prepare('select amount from got').pluck().get() ?? null } }`
  const untilAnswer = (amount: number) =>
    eventually(
      async () => (await node.query('amounts', 'first', {}).catch(() => null)) === amount,
      `it answers ${amount}`,
    )
  write('aggregates/named.ts', versioned(''))
  await told('named: the new code is live')
  await node.execute('named', 'n', { type: 'Add', data: { by: 3 } })
  write('queries/amounts.ts', query('by'))
  await untilAnswer(3)
  write('queries/amounts.ts', query('cents'))
  await told('it needs cents')
  write('aggregates/named.ts', versioned(inCents))
  await t.resolves(untilAnswer(300))
})

t.test('with one partition, a saved change of `grouped` is live at once', async t => {
  const { node, write } = await startNode(t, true)
  await add(node, 'a', 1)
  for (const [at, name] of ['first', 'second'].entries()) {
    write('aggregates/counter.ts', sums.replace('emptyState', `grouped: '${name}', emptyState`))
    await eventually(async () => (await node.placement()).groups?.[0]?.name === name, `the group is ${name}`)
    t.match(await add(node, 'a', 1), { sequence: at + 2 })
  }
})
