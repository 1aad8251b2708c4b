// The packets of one host do not arrive at another one, and a third reaches both: commands go on through it, and every node says where to
// look. Needs root and `ip`.
import { join } from 'node:path'
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createNetwork } from '../chaos/network.ts'
import { refusal } from '../chaos/shell.ts'
import { createWorkplace, eventually, type RealNode, run, settled } from '../e2e/real-node.ts'

const prefix = `gl${process.pid % 100_000}`
const hosts = ['n1', 'n2', 'n3'] as const
/** More than the seven seconds in which both ends notice that nothing arrives. */
const cutMs = 20_000
/** The link stays cut until every command has returned, so no command can succeed by outlasting the cut. */
const commandMs = 60_000

t.setTimeout(600_000)
const place = createWorkplace()
t.teardown(async () => {
  await place.close()
  for (const name of [...hosts, 'hub']) await refusal('ip', 'netns', 'delete', `${prefix}${name}`)
})
const network = await createNetwork(prefix)
for (const host of hosts) await network.add(host)
const secret = join(place.folder, 'swarm.key')
await run(['keygen', secret])

const bootstrap = hosts.flatMap(host => ['--bootstrap', `${network.addressOf(host)}:4001`])
const nodes = await Promise.all(
  hosts.map(host =>
    place.start(
      host,
      [
        ...['--secret-file', secret, '--listen', '/ip4/0.0.0.0/tcp/4001', '--partitions', '8'],
        ...['--expect', '3', ...bootstrap],
      ],
      { through: network.enter(host), dataDir: join(place.folder, host) },
    ),
  ),
)
const clients = nodes.map(({ ready }) => createControlClient({ socketPath: ready.control }))
t.teardown(() => Promise.all(clients.map(client => client.close())))
await settled(nodes[0] as RealNode, 3)

t.test('one direction between two of three nodes is blocked', async t => {
  const accounts = Array.from({ length: 24 }, (_, number) => `acc-${number}`)
  for (const id of accounts)
    await clients[0]?.execute('bank_account', id, { type: 'OpenAccount', data: {} }, { timeoutMs: 30_000 })
  const times: number[] = []
  const failures: string[] = []
  let isOver = false
  const work = clients.map(async (client, number) => {
    for (let n = 0; !isOver; n += 1) {
      const beganMs = performance.now()
      const id = accounts[(n + 8 * number) % accounts.length] ?? ''
      const deposit = { type: 'DepositMoney', data: { amount: 1 } }
      await client.execute('bank_account', id, deposit, { timeoutMs: commandMs }).then(
        () => times.push(performance.now() - beganMs),
        (error: unknown) => failures.push(`${hosts[number]}: ${String(error)}`),
      )
      await new Promise(resolve => setTimeout(resolve, 100))
    }
  })
  await network.cut([{ from: 'n1', to: 'n2' }])
  const cutAt = performance.now()
  const says = (pattern: RegExp) => async (): Promise<boolean> => {
    const statuses = await Promise.all(clients.map(client => client.status()))
    return statuses.every(({ problems }) => problems.some(problem => pattern.test(problem)))
  }
  await eventually(says(/cannot reach each other, although they are running/), 'all nodes say so')
  const toldMs = performance.now() - cutAt
  for (const client of clients) {
    const { problems } = await client.status()
    t.notMatch(problems.join('\n'), /members remove/, 'nobody is to be removed')
  }
  await new Promise(resolve => setTimeout(resolve, Math.max(0, cutMs - toldMs)))
  isOver = true
  await Promise.all(work)
  const slow = times.filter(ms => ms > 1000).length
  const longest = Math.round(Math.max(...times))
  t.comment(
    `told after ${Math.round(toldMs)} ms; ${times.length} commands, ${slow} took more than a second, the longest ${longest} ms`,
  )
  t.same(failures, [], 'every command has an answer')
  await network.cut([])
  await eventually(
    async () =>
      (await Promise.all(clients.map(client => client.status()))).every(
        ({ problems }) => problems.length === 0,
      ),
    'all is well again',
  )
  const sum = await Promise.all(
    accounts.map(async id => (await clients[2]?.loadAggregate('bank_account', id))?.sequence ?? 0),
  )
  t.equal(
    sum.reduce((a, b) => a + b, 0),
    accounts.length + times.length,
    'each command took effect once',
  )
})
