// `query --at` and `events --subject` on three nodes.
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { controlSocketName } from '../../../src/api/http/control-socket.ts'
import { run } from '../../../src/cli/main.ts'
import { createControlClient } from '../../../src/client/control-client.ts'
import { silentLog } from '../../../src/core/log.ts'
import { fromNode } from '../../../src/offline/history/read-history.ts'
import { answerAt } from '../../../src/offline/past/answer-at.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { createMemoryIo } from '../../support/memory-io.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { startWarehouse, stockWith, writeConfig } from './warehouse.ts'

t.setTimeout(120_000)

const pageOf = ({ out }): string =>
  JSON.parse(out)
    .map(row => Object.values(row).join(' '))
    .join(', ')
const linesOf = (text: string) =>
  text
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))

/** Returns a time between the two halves of the story. */
async function tellStory({ name, add, advance }): Promise<string> {
  await name('mug', { name: 'Mug' })
  await name('gift', { name: 'Engraved', person: 'ann' })
  await add('a', { product: 'mug', count: 10 })
  await add('b', { product: 'mug', count: 3, from: 'a' })
  const { events } = await add('g', { product: 'gift', count: 1 })
  await advance(1000)
  await name('mug', { name: 'Cup' })
  await add('b', { product: 'mug', count: 5, from: 'a' })
  await name('gift', { name: 'Plain' })
  await name('gift', { name: 'For Bob', person: 'bob' })
  await name('card', { name: 'Dear\nAnn', person: 'ann' })
  return events[0].time
}

const thePast = 'a Mug 7, b Mug 3, g Engraved 1'
const ofAnn = [{ id: 'product/card/1' }, { id: 'product/gift/1', data: { name: 'Engraved' } }]

t.test('a question at a past time', async t => {
  const world = await startWarehouse(t)
  const { cli, node, save, cwd } = world
  const at = await tellStory(world)
  const ask = (more = '', question = 'levels') =>
    cli(`query stock ${question} --at ${at} --data-dir a ${more}`.trim())

  await t.test('gets the same answer from every node, and leaves no file', async t => {
    const before = readdirSync(cwd, { recursive: true })
    for (const name of ['a', 'b', 'c'])
      t.equal(pageOf(await cli(`query stock levels --at ${at} --json --data-dir ${name}`)), thePast)
    t.match(await node.loadAggregate('bin', 'a', { at }), { state: { count: 7 } })
    t.strictSame(readdirSync(cwd, { recursive: true }), before)
    t.match(await ask(), { code: 0, out: /^bin +name +count\na +Mug +7\n/, err: /^$/ })
    t.equal((await ask('--json at=noon', 'echo')).out, '{"at":"noon"}\n')
  })

  await t.test('reports the question as its last step, because that may take long too', async t => {
    const steps: string[] = []
    await answerAt({
      ...{ config: join(cwd, 'config'), name: 'stock', question: 'levels', parameters: {} },
      ...{ atMs: Date.parse(at), allowsPartial: false, stallMs: 60_000 },
      readHistory: fromNode('a', node),
      signal: new AbortController().signal,
      onProgress: step => steps.push(step),
    })
    t.equal(steps.at(-1), 'asking stock')
  })

  await t.test('keeps its tables with --save, and overwrites nothing', async t => {
    t.match(await ask('--save past.db'), { code: 0, err: /past\.db holds decrypted data/ })
    const saved = new Database(join(cwd, 'past.db'), { readonly: true })
    t.equal(saved.prepare(`select name from names where id = 'mug'`).pluck().get(), 'Mug')
    saved.close()
    t.equal(statSync(join(cwd, 'past.db')).mode & 0o777, 0o600)
    t.match(await ask('--save past.db'), { code: 2, err: /past\.db exists/ })
  })

  await t.test('is refused with the reason', async t => {
    const refusals = {
      'stock levels --at 2026': /--at is 2026; allowed: a time/,
      'stock levels --at 2026-02-30': /a day that does not exist/,
      'stock levels --save x.db': /add --at/,
      [`stock levels --at ${at} --watch`]: /leave out --watch/,
      [`stock levels --at ${at} --after now`]: /leave out --after/,
      [`stock levels --at ${at} --save nowhere/x.db`]: /nowhere/,
      [`stok levels --at ${at}`]: /has no query "stok".*did you mean stock/,
      [`stock level --at ${at}`]: /has no question "level"/,
      [`stock strict --at ${at}`]: /invalid parameters/,
    }
    // No node has this data directory, so each mistake is found before the history is read.
    for (const [line, err] of Object.entries(refusals))
      t.match(await cli(`query ${line} --data-dir none`), { err }, line)
    t.match(await ask('--json', 'broken'), { out: /^$/, err: /QUERY_FAILED.*no such table: nowhere/ })
    save('queries/seen.js', 'export default function seen() {}')
    t.match(await cli(`query seen all --at ${at} --data-dir a`), { code: 2, err: /function query/ })
  })

  await t.test('needs --partial if handle fails', async t => {
    const failing = `onMessage() {}, handle(id) { if (id === 'g') throw new Error('no gifts') }`
    save('queries/stock.js', stockWith(failing))
    const reason = 'handle failed for 1 command, first at bin/g/1: no gifts'
    t.match(await ask('--save failed.db'), { code: 2, out: /^$/, err: `${reason}` })
    t.notOk(existsSync(join(cwd, 'failed.db')))
    t.match(await ask('--partial'), { code: 0, err: new RegExp(`incomplete: ${reason}.*\n.*onMessage`) })
    save('queries/stock.js', stockWith(''))
  })

  await t.test(
    'needs --partial if the config cannot read an event, and warns without an aggregate',
    async t => {
      const product = readFileSync(join(cwd, 'config/aggregates/product.js'), 'utf8')
      const productWith = (fields: string) =>
        save('aggregates/product.js', product.replace('{', `{ ${fields},`))
      productWith(`events: ['Named', 'Labelled']`)
      t.match(await ask(), {
        code: 2,
        out: /^$/,
        err: /does not fit the history: product has Titled v1.*--partial/,
      })
      productWith(`upcast: { Named: [() => { throw new Error('no label') }] }`)
      t.match(await ask(), { code: 2, out: /^$/, err: /upcaster failed, first at product\/\w+\/1.*no label/ })
      t.match(await ask('--partial'), { code: 0, err: /incomplete: an upcaster failed/ })
      rmSync(join(cwd, 'config/aggregates/product.js'))
      t.match(await ask(), { code: 0, err: /events of product were not upcast/ })
      save('aggregates/product.js', product)
    },
  )

  await t.test('warns of an attached database', async t => {
    const path = join(cwd, 'prices.db')
    new Database(path).exec('create table prices (cents)').close()
    const init = `init(db) { if (db.pragma('database_list').every(({ name }) => name !== 'prices')) db.exec("attach '${path}' as prices") }`
    save('queries/stock.js', stockWith(`${init}, handle() {}`))
    t.match(await ask('', 'echo'), { code: 0, err: /attached database prices has today's data/ })
    save('queries/stock.js', stockWith(''))
  })

  await t.test('shows no erased data, and needs --partial after a deletion', async t => {
    await node.forget('ann')
    const erased = await ask('--json')
    t.equal(pageOf(erased), 'a Mug 7, b Mug 3, g ? 1')
    t.strictSame(linesOf(erased.err), [{ warning: 'the answer lacks the erased data of 1 event' }])
    await node.deleteAggregate('bin', 'b')
    t.match(await ask(), {
      code: 2,
      out: /^$/,
      err: /1 aggregate were removed after that time \(bin\/b\).*--partial/,
    })
    t.equal(pageOf(await ask('--json --partial')), 'a Mug 7, g ? 1')
  })

  await t.test('warns of a deletion before the time, unless the query handles it', async t => {
    await world.advance(60_000)
    const askLater = (fields: string) => {
      save('queries/stock.js', stockWith(fields))
      return cli('query stock levels --at 2999-01-01 --data-dir a')
    }
    const filter = `filter: { aggregateTypes: ['bin'], eventTypes: ['Added'] }`
    t.match(await askLater(filter), {
      code: 0,
      err: /before that time \(bin\/b\).*does not receive glyn\.Removed/,
    })
    t.match(await askLater(''), { code: 0, err: /\(bin\/b\).*unless handle deletes/ })
    t.match(await askLater(`${filter}, handlesRemoved: true`), { code: 0, err: /^$/ })
  })
})

t.test(
  'an older checkout needs --partial for a newer version of an event that the query receives',
  async t => {
    const world = await createServedWorld(t)
    const { start, cli } = world
    const save = writeConfig(world.cwd)
    const product = {
      type: 'product',
      emptyState: {},
      upcast: { Named: [data => data] },
      handle: () => ({ type: 'Named', data: { name: 'Mug' } }),
      apply: state => state,
    }
    const newer = await start('newer', { partitions: 1, aggregates: [product] })
    await newer.execute('product', 'mug', { type: 'Name', data: {} })
    const ask = () => cli('query stock levels --at 2999-01-01 --data-dir newer')
    t.match(await ask(), { code: 2, err: /product has Named v2, and the aggregate knows version 1 only/ })
    save('queries/stock.js', stockWith(`filter: { eventTypes: ['Added'] }`))
    t.match(await ask(), { code: 0, err: /^$/ })
  },
)

t.test('the events of other subjects stay on the node', async t => {
  const { cwd, node, name } = await startWarehouse(t)
  for (const person of ['bob', 'ann', 'bob', 'bob', 'ann', 'ann']) await name('diary', { name: 'x', person })
  const [{ keys }] = (await node.findSubject('ann')).aggregates
  const client = createControlClient({ socketPath: join(cwd, 'a', controlSocketName) })
  t.teardown(() => client.close())
  t.match(await client.loadEvents('product', 'diary', { keys, limit: 2 }), [{ sequence: 2 }, { sequence: 5 }])
})

t.test('the events of a subject', async t => {
  const world = await startWarehouse(t)
  const { cli, node, name } = world
  await tellStory(world)
  for (const name of ['a', 'b', 'c']) {
    const { out, err } = await cli(`events --subject ann --json --data-dir ${name}`)
    t.match(linesOf(out), ofAnn)
    t.match(linesOf(err), [{ omitted: [{ id: 'gift', unencrypted: 1, removed: 0, unreadable: 0 }] }])
  }
  const ask = (line: string) => cli(`${line} --data-dir b`)
  t.match(await ask('events --subject ann'), {
    out: /^time +aggregate +sequence +event +data\n\S+ +product\/card +1 +Named +\{"name":"Dear\\nAnn".*\n.*Engraved.*\n$/,
    err: /^not shown: 1 unencrypted event of product\/gift\nnot searched:\n/,
  })
  await node.deleteAggregate('product', 'card')
  await world.advance(60_000)
  t.match(await ask('events --subject ann'), {
    out: /data\n.*Engraved.*\n$/,
    err: /1 removed event of product\/card/,
  })

  await Promise.all(Array.from({ length: 501 }, () => name('diary', { name: 'x', person: 'cem' })))
  t.equal(linesOf((await ask('events --subject cem --json')).out).length, 501, 'it reads every page')
  const io = createMemoryIo(world.cwd)
  const write = io.stdout.write.bind(io.stdout)
  t.capture(io.stdout, 'write', (...chunk) => {
    io.signal('SIGTERM')
    return write(...chunk)
  })
  t.not(await run('events --subject cem --json --data-dir b'.split(' '), io), 0)
  t.match(io.err(), 'stopped by SIGTERM; the output is incomplete')

  t.match(await ask('events --subject anne'), { code: 5, err: /nothing is encrypted for the subject "anne"/ })
  t.match(await ask('events --subject glyn:claims'), { code: 2, err: /reserved/ })
  t.match(await ask('events product --subject ann'), { code: 2, err: /leave out the type/ })
  t.match(await ask('events --subject ann --follow'), { code: 2, err: /leave out --follow/ })
  t.match(await ask('export x --subject ann'), { code: 2, err: /events --subject/ })
  await node.forget('ann')
  t.match(await ask('events --subject ann'), { code: 5, out: /^$/, err: /is forgotten/ })
  t.strictSame(await node.findSubject('ann'), { isForgotten: true, aggregates: [] })
})

t.test('both need the permission for all events', async t => {
  const world = await startWarehouse(t)
  const { node } = world
  const at = await tellStory(world)
  const audit: string[] = []
  const note = (fields, text) => void audit.push(`${text} ${JSON.stringify(fields)}`)
  const tcp = { host: '127.0.0.1', port: 0, token: 'master' }
  const server = await createControlServer({ node, tcp, log: { ...silentLog, info: note, warn: note } })
  t.teardown(() => server.close())
  const limited = await node.tokens.create('limited', { may: ['query', 'events product/*', 'events bin/*'] })
  const auditor = await node.tokens.create('auditor', { may: ['events'] })
  const as = ({ token }, line: string) =>
    world.cli(`${line} --json --url ${server.url}`, { env: { GLYN_HTTP_TOKEN: token } })
  for (const line of [`query stock levels --at ${at}`, 'events --subject ann'])
    t.match(await as(limited, line), { out: /^$/, err: /FORBIDDEN/ }, line)
  const narrowed = await fetch(`${server.url}/v1/subjects/find`, {
    method: 'POST',
    headers: { authorization: `Bearer ${limited.token}`, 'content-type': 'application/json' },
    body: JSON.stringify({ subject: 'ann', type: 'bin', id: 'a' }),
  })
  t.equal(narrowed.status, 400, 'a permitted aggregate in the body does not open the route')
  t.equal(pageOf(await as(auditor, `query stock levels --at ${at}`)), thePast)
  t.match(linesOf((await as(auditor, 'events --subject ann')).out), ofAnn)
  t.match(audit.join('\n'), /auditor.* called findSubject/)
  t.notMatch(audit.join('\n'), /\bann\b/)
})

t.test('both read an offloaded history', async t => {
  const offloading = {
    archive: 's3://archive',
    keysTo: 's3://keys',
    compressAfter: 0,
    keepLocalMs: 1000,
    archiveAlone: true,
  }
  const world = await startWarehouse(t, offloading, { blocks: { charactersMin: 600 }, newestEntries: 0 })
  const at = await tellStory(world)
  const padding = 40
  for (let round = 0; round < 3; round += 1) {
    for (let count = 0; count < padding; count += 1) await world.name(`p-${count}`, { name: 'x'.repeat(600) })
    await world.advance(11_000)
  }
  // Blocks leave in the order of the log, so the story has left once most of the padding has.
  while (((await world.node.status()).archive?.left?.entries ?? 0) < 2 * padding) await world.advance(10_000)
  t.equal(pageOf(await world.cli(`query stock levels --at ${at} --json --data-dir a`)), thePast)
  t.match(linesOf((await world.cli('events --subject ann --json --data-dir a')).out), ofAnn)
})
