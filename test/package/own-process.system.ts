// The library leaves the process of its program alone, and its client works under the fake timers of a test runner.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { createNode } from '../../src/index.ts'
import { closedPort } from '../support/closed-port.ts'
import { counter } from '../support/counter.ts'
import { directoryOf } from '../support/directory-of.ts'
import { httpToken, withToken } from '../support/http-token.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.setTimeout(600_000)
const support = (name: string): URL => new URL(`../support/${name}`, import.meta.url)
const dataDirectory = join(directoryOf(t), 'data')
const member = `127.0.0.1:${await closedPort()}`
const node = await createNode({
  topic: 'test',
  partitions: 1,
  aggregates: [counter],
  dataDirectory,
  listen: [member],
  control: true,
  http: { port: 0, ...withToken },
})
t.teardown(() => node.close())
const targets = { 'an HTTP address': node.http, 'a socket': dataDirectory, 'a member': member }

/** The program must exit by itself. Returns what it has printed as JSON. */
async function runProgram(text: string): Promise<unknown> {
  const prelude = `const add = (to, id = 'a', options) => to.execute('counter', id, { type: 'Add', data: { by: 1 } }, options)`
  const args = [
    '--import',
    support('resolve-glyn-node.ts').href,
    '--input-type=module',
    '-e',
    `${prelude}\n${text}`,
  ]
  const { stdout } = await promisify(execFile)(...withoutTapHooks(process.execPath, args), {
    timeout: 90_000,
  })
  return JSON.parse(stdout)
}

const argumentsFor = (target: string): string =>
  [target, target === node.http ? withToken : {}].map(one => JSON.stringify(one)).join()
const connecting = (target: string) => `
  const client = await (await import('glyn-node')).connect(${argumentsFor(target)})
  await add(client)
  await client.close()`
const definitions = `const { counter } = await import('${support('counter.ts')}')`
const uses = {
  ...Object.fromEntries(
    Object.entries(targets).map(([name, target]) => [`connect to ${name}`, connecting(target)]),
  ),
  createNode: `${definitions}
    const { createNode } = await import('glyn-node')
    const dataDirectory = ${JSON.stringify(`${dataDirectory}-own`)}
    const node = await createNode({ topic: 'own', partitions: 1, aggregates: [counter], dataDirectory, control: true, http: { port: 0, token: '${httpToken}' } })
    await add(node)
    await node.close()`,
  'glyn-node/testing': `${definitions}
    const cluster = await (await import('glyn-node/testing')).createTestCluster({ aggregates: [counter] })
    await add(cluster.nodes[0])
    await cluster.close()`,
  'glyn-node/client': `await add((await import('glyn-node/client')).createClient({ url: '${node.http}', token: '${httpToken}' }))`,
  'glyn-node/react': `await import('${new URL('../../src/client/react/index.ts', import.meta.url)}')`,
  'glyn-node/zod': `(await import('glyn-node/zod')).z.object({}).parse({})`,
}
for (const [name, use] of Object.entries(uses))
  t.test(`${name} leaves the globals alone`, async t => {
    const program = `
      const { changedGlobals } = await import('${support('process-globals.ts')}')
      console.log(JSON.stringify(await changedGlobals(async () => { ${use} })))`
    // zod has two globals of its own, which all its copies share.
    t.strictSame(
      (await runProgram(program)).filter(name => !name.startsWith('globalThis.__zod_')),
      [],
    )
  })

const fakeTimers = `
  (await import('node:test')).mock.timers.enable()
  // Jest fakes this function, too.
  globalThis.queueMicrotask = () => {};`

for (const [name, target] of Object.entries(targets))
  for (const moment of ['before', 'after'])
    t.test(`a client of ${name} works and closes with timers faked ${moment} connect`, async t => {
      const program = `;
        ${moment === 'before' ? fakeTimers : ''}
        const client = await (await import('glyn-node')).connect(${argumentsFor(target)})
        const id = crypto.randomUUID()
        const { token } = await add(client, id)
        const events = client.subscribe({ from: token })[Symbol.asyncIterator]()
        await Promise.all([events.next(), add(client, id)]);
        ${moment === 'after' ? fakeTimers : ''}
        for (let n = 0; n < 3; n += 1) await add(client, id)
        const isDelivered = !(await events.next()).done
        const reading = (async () => { while (!(await events.next()).done); })().catch(error => error.code)
        const { state } = await client.loadAggregate('counter', id)
        const outcomes = await Promise.all([add(client, id), add(client, id), add(client, id)])
        await client.close()
        await reading
        console.log(JSON.stringify({ total: state.total, isDelivered, batch: outcomes.length }))`
      t.strictSame(await runProgram(program), { total: 5, isDelivered: true, batch: 3 })
    })

t.test(
  'under fake timers, a client times out in real time, and says what it cannot work without',
  async t => {
    const program = `;
    ${fakeTimers}
    const { connect } = await import('glyn-node')
    const { nextTick } = process
    process.nextTick = () => {}
    const { code, message } = await connect('${node.http}', { timeoutMs: 200, token: '${httpToken}' }).catch(error => error)
    process.nextTick = nextTick
    console.log(JSON.stringify({ code, message }))`
    t.match(await runProgram(program), {
      code: 'TIMEOUT',
      message: /are faked: .* the real process.nextTick/,
    })
  },
)
