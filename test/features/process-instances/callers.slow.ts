// The command line, HTTP and clients list, end and await instances, and `export` counts those that it leaves out.
import { join } from 'node:path'
import t from 'tap'
import { countRunning, describeRunning } from '../../../src/cli/history/count-running.ts'
import { connect } from '../../../src/client/connect.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createNode } from '../../../src/index.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { input, running } from './orders.ts'

t.test('--json lists more instances than a table shows', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const node = await start('data', running())
  await Promise.all(
    Array.from({ length: 101 }, (_, index) => node.execute('counter', `c${index}`, input.begin)),
  )
  await advance(1000)
  t.match(JSON.parse((await cli('processes instances orders --json')).out), {
    instances: { length: 101 },
    next: null,
  })
})

t.test('the command line', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const node = await start('data', running())
  const inputs = { a: 'begin pay', b: 'begin finish', c: 'begin finish begin' }
  for (const [id, names] of Object.entries(inputs))
    for (const name of names.split(' ')) await node.execute('counter', id, input[name])
  await advance(1000)
  const ids = async (flags: string) =>
    JSON.parse((await cli(`processes instances orders --json ${flags}`)).out).instances.map(({ id }) => id)

  t.match(
    (await cli('processes instances orders --limit 2')).out,
    /^instance +status +idle +timers +version +run\na +running .* 1 +1 +1\nb +ended .* 0\nContinue with --after b\n$/,
  )
  t.same(await ids('--status running --after a'), ['c'])
  t.same(await ids('--idle 1h'), [])
  t.match(await cli('processes instances order'), { code: 5, err: /did you mean orders/ })

  t.match(await cli('processes end orders a --reason twice'), { code: 2, err: /add --yes/ })
  t.match(await cli('processes end orders a --reason twice --yes'), {
    code: 0,
    out: /^a was ended at .* by an operator: twice\nThese commands are still under way:\n {2}Add to missing\/m\n/,
  })
  t.match((await cli('story glyn.process.orders/a')).out, /orders +ended by an operator: twice/)
  t.match(await cli('processes end orders x --reason twice --yes'), { code: 5 })
  t.match(await cli('processes end orders c --reason twice --yes'), { code: 1, err: /--run 3/ })
  t.match(await cli('processes wait orders c --timeout 1s'), { code: 4, err: /has not ended/ })
  t.match(await cli('processes wait orders c --from-sequence 1'), {
    code: 0,
    out: /by its own code.\nNo command is under way.\n.*"begunBy":1/s,
  })
  t.match(await cli('processes end orders c --reason twice --yes --run 3'), { code: 0 })
  t.match(JSON.parse((await cli('processes wait orders c --json')).out), {
    endedBy: 'operator',
    state: { begunBy: 3 },
  })
})

async function startReal(t) {
  const cwd = await createFolder(t)
  const node = await createNode({
    ...running(),
    topic: 'orders',
    dataDirectory: join(cwd, 'data'),
    control: true,
  })
  t.teardown(() => node.close())
  for (const id of ['a/1', 'b', 'c']) await node.execute('counter', id, input.begin)
  await eventually(
    async () => (await node.processes.listInstances('orders')).instances.length === 3,
    'they begin',
  )
  return { cwd, node }
}

t.test('each call needs its permission, and an end is audited', async t => {
  const { node } = await startReal(t)
  const audited: object[] = []
  const log = { ...silentLog, warn: fields => void (fields.audit === 'endInstance' && audited.push(fields)) }
  const server = await createControlServer({
    node,
    tcp: { host: '127.0.0.1', port: 0, token: 'master' },
    log,
  })
  t.teardown(() => server.close())
  async function clientWith(permission: string) {
    const { token } = await node.tokens.create(permission.split(' ')[0], { may: [permission] })
    const client = await connect(server.url, { token })
    t.teardown(() => client.close())
    return client.processes
  }
  const [viewer, operator, loader] = [
    await clientWith('status'),
    await clientWith('operate'),
    await clientWith('load glyn.process.orders/a/*'),
  ]
  const forbidden = { code: 'FORBIDDEN' }

  t.match(await viewer.listInstances('orders', { status: 'running', limit: 1 }), {
    instances: [{ id: 'a/1' }],
  })
  await t.rejects(viewer.listInstances('orders', { step: 'pay' }), { message: /not a workflow/ })
  t.match(await viewer.countInstances('orders'), { versions: [{ instances: 3 }] })
  await t.rejects(loader.countInstances('orders'), forbidden)
  await t.rejects(viewer.retryRefused('orders', { all: true }), forbidden)
  await t.rejects(loader.listInstances('orders'), forbidden)
  await t.rejects(viewer.endInstance('orders', 'a/1', 'why'), forbidden)
  await t.rejects(operator.waitForEnd('orders', 'a/1'), forbidden)
  await t.rejects(loader.waitForEnd('orders', 'b'), { ...forbidden, message: /load glyn.process.orders\/b/ })
  const waiting = loader.waitForEnd('orders', 'a/1', { timeoutMs: 60_000 })
  await operator.endInstance('orders', 'a/1', 'a duplicate', { run: 1 })
  t.match(await waiting, { endedBy: 'operator', state: { begunBy: 1 } })
  await eventually(() => audited.length > 0, 'the audit line')
  t.match(audited, [
    { caller: 'operate', name: 'orders', id: 'a/1', reason: 'a duplicate', run: 1, status: 200 },
  ])
})

t.test('a wait continues at another address', async t => {
  const { node } = await startReal(t)
  const asked = Promise.withResolvers<void>()
  const waitForEnd = (...call) => {
    asked.resolve()
    return node.processes.waitForEnd(...call)
  }
  const serve = node =>
    createControlServer({ node, tcp: { host: '127.0.0.1', port: 0, token: 'master' }, log: silentLog })
  const first = await serve({ ...node, processes: { ...node.processes, waitForEnd } })
  const second = await serve(node)
  t.teardown(() => second.close())
  const client = await connect([first.url, second.url], { token: 'master' })
  t.teardown(() => client.close())
  const waiting = client.processes.waitForEnd('orders', 'b', { timeoutMs: 60_000 })
  await asked.promise
  await first.close()
  await node.processes.endInstance('orders', 'b', 'why')
  t.match(await waiting, { endedBy: 'operator' })
})

t.test('an export counts what an import would not bring back, from a running and a stopped node', async t => {
  const { cwd, node } = await startReal(t)
  await node.processes.endInstance('orders', 'b', 'why')
  const remark = /not exported: 2 running instances of process managers and 2 timers\. An import does not/
  t.match(await runCli(cwd, ['export', 'running.ndjson']), { code: 0, err: remark })
  await node.close()
  t.match(await runCli(cwd, ['export', 'stopped.ndjson']), { code: 0, err: remark })
  const { out } = await runCli(cwd, ['export', 'other.ndjson', '--json'])
  t.has(JSON.parse(out).running, { instances: 2, timers: 2, incomplete: null })
})

t.test('a count that fails or takes too long gives a lower bound', async t => {
  async function* counts() {
    yield { instances: 2, timers: 1 }
    throw new GlynError('UNAVAILABLE', 'no leader')
  }
  const describe = async (isOver: boolean) => describeRunning(await countRunning(counts(), () => isOver))
  t.match(await describe(false), [/^at least 2 running instances .* and 1 timer \(no leader\)/])
  t.match(await describe(true), [/^at least 2 running instances .*longer than the export/])
})
