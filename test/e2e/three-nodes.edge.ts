// The promise on three real nodes: anybody may send anything to any of them, one after the other stops or is killed, and
// nothing that was acknowledged is lost or counted twice.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { PlacementStatus } from '../../src/api/node-api.ts'
import { run as runCommand } from '../../src/cli/main.ts'
import { createControlClient } from '../../src/client/control-client.ts'
import { startPeerClient } from '../../src/client/start-peer-client.ts'
import { silentLog } from '../../src/core/log.ts'
import { createMemoryIo } from '../support/memory-io.ts'
import { freePort } from '../support/postgres-server.ts'
import { ask, createWorkplace, eventually, type RealNode, repository, run, settled } from './real-node.ts'
import { createSteadyClient } from './steady-client.ts'

const accounts = 150
/** A third of them for each node that is killed meanwhile. */
const deposits = 3 * Number(process.env['GLYN_E2E_DEPOSITS'] ?? 2000)

t.setTimeout(600_000)
const place = createWorkplace()
t.teardown(place.close)
const config = ['--config', join(repository, 'config'), '--partitions', '8']
let nodes: readonly RealNode[] = []
const nodeAt = (which: 0 | 1 | 2): RealNode => {
  const node = nodes[which]
  if (node === undefined) throw new Error(`node ${which} was not started`)
  return node
}

t.before(async () => {
  // As on three machines: the same command everywhere, and nobody knows a peer id.
  const ports = [await freePort(), await freePort(), await freePort()]
  const others = ['--bootstrap', ports.map(port => `localhost:${port}`).join(), '--expect', '3']
  const starting = ['a', 'b', 'c'].map((name, which) =>
    place.start(name, [...config, ...others, '--listen', `/ip4/127.0.0.1/tcp/${ports[which]}`]),
  )
  nodes = await Promise.all(starting)
  await settled(nodeAt(0), 3)
})

t.test('three empty nodes that expect three form one cluster', async t => {
  t.equal(new Set(nodes.map(({ ready }) => ready.clusterId)).size, 1)
})

t.test(
  'without a node of its own, --peer finds the leader; a retry elsewhere returns the first outcome',
  async t => {
    const peer = nodeAt(0).ready.addresses[0] ?? ''
    const port = /\/tcp\/(\d+)/.exec(peer)?.[1]
    const empty = join(place.folder, 'empty')
    mkdirSync(empty)
    for (const [id, elsewhere, address] of [
      ['peer-1', nodeAt(1), peer],
      ['peer-2', nodeAt(2), `localhost:${port}`],
    ] as const) {
      const command = ['send-command', 'bank_account', id, 'OpenAccount', '--id', `open-${id}`, '--json']
      const { code, stdout, stderr } = await run([...command, '--peer', address], { cwd: empty })
      t.equal(code, 0, stderr)
      const first = JSON.parse(stdout) as Accepted
      t.ok(first.replicas >= 2, 'on a majority of the voters')
      const again = await ask<Accepted>([...command.slice(0, -1), '--data-dir', elsewhere.dataDir])
      t.equal(again.replayed, true)
      t.same(again.events, first.events)
    }
    const said: string[] = []
    // On a busy machine the DHT may answer too late; the client then asks the members, which is as good.
    await eventually(async () => {
      const client = await startPeerClient({
        peer,
        scope: 'default',
        log: { ...silentLog, debug: (_fields, message) => said.push(message) },
      })
      said.length = 0
      try {
        t.equal((await client.loadAggregate('bank_account', 'peer-1')).sequence, 1)
        // No call waits for the DHT.
        await eventually(async () => said.some(message => message.includes('the DHT')), 'the search ends')
      } finally {
        await client.close()
      }
      return said.some(message => message.includes('the DHT names the leader'))
    }, 'the DHT names the leader')
  },
)

t.test(
  'batches through nodes that are killed one after the other end with every command accepted once',
  async t => {
    const opening = lines(accounts, n => ({
      type: 'bank_account',
      id: account(n),
      command: 'OpenAccount',
      data: {},
    }))
    const opened = startBatch('open', opening)
    t.match(await opened.summary, { accepted: accounts }, 'every account is open')

    const sent = lines(deposits, n => ({
      type: 'bank_account',
      id: account(n),
      command: 'DepositMoney',
      data: { amount: amountOf(n) },
      commandId: `deposit-${n}`,
    }))
    for (const [place, node] of nodes.entries()) {
      const share = sent.slice((place * deposits) / 3, ((place + 1) * deposits) / 3)
      const batch = startBatch(`deposits-${place}`, share)
      await eventually(async () => batch.answers() > 0, 'deposits are accepted')
      const killed = node.kill('SIGKILL')
      t.ok(batch.answers() < share.length, `killed after ${batch.answers()} of ${share.length} deposits`)
      await killed
      t.match(await batch.summary, { accepted: share.length, rejected: 0, failed: 0 }, 'all were accepted')
      await node.restart()
      // The next one is killed when this one votes again: two of three must live for commands to go on.
      await settled(node, 3)
    }

    const expected = new Map<string, number>()
    for (let n = 0; n < deposits; n += 1)
      expected.set(account(n), (expected.get(account(n)) ?? 0) + amountOf(n))
    const wanted = sum([...expected.values()])
    for (const node of nodes) {
      const at = ['--data-dir', node.dataDir]
      let amount = 0
      await eventually(async () => {
        const status = await ask<{ queries: { name: string; lag: number }[] }>(['status', ...at])
        const total = await ask<{ amount: number }>(['query', 'balance', 'total', ...at])
        amount = total.amount
        // Without a lag behind what the node knows of, which may not be all yet.
        return status.queries.every(query => query.lag === 0) && amount >= wanted
      }, 'queries have seen everything')
      t.equal(amount, wanted, 'the sum of all balances is the sum of all deposits')
    }
    for (const node of nodes) {
      const client = createControlClient({ socketPath: node.ready.control })
      const wrong: string[] = []
      for (const [id, amount] of expected) {
        const { state } = await client.loadAggregate('bank_account', id)
        const answer = (await client.query('balance', 'get', { id })) as { amount: number }
        const { balance } = state as { balance: number }
        if (balance !== amount || answer.amount !== amount)
          wrong.push(`${id}: ${amount} sent, ${balance} held, ${answer.amount} read`)
      }
      t.same(wrong, [], 'state and query agree with the acknowledged deposits, account by account')
      await client.close()
    }
  },
)

t.test('commands go on through one node while another stops, and while another is killed', async t => {
  // Leaderships go by the hash of random ids, and one of three may be given none: that one stays.
  const placement = await ask<PlacementStatus>(['placement', '--data-dir', nodeAt(0).dataDir])
  const wantedLeadsOf = ({ ready }: RealNode): number =>
    placement.nodes.find(({ peerId }) => peerId === ready.peerId)?.wantedLeads ?? 0
  nodes = nodes.toSorted((one, other) => wantedLeadsOf(one) - wantedLeadsOf(other))
  const [a, b, c] = [nodeAt(0), nodeAt(1), nodeAt(2)]
  const client = createControlClient({ socketPath: a.ready.control })
  t.teardown(() => client.close())
  const leads = async (node: RealNode): Promise<boolean> =>
    (await client.status()).partitions.some(({ leader }) => leader === node.ready.peerId)
  await eventually(async () => (await leads(b)) && (await leads(c)), 'b and c lead something')
  const steady = createSteadyClient(({ type, id, command, data, commandId }) =>
    client.execute(type, id, { type: command, data }, { commandId, timeoutMs: 60_000 }),
  )
  t.teardown(() => steady.stop())

  await steady.afterMore(100)
  t.equal(await b.kill('SIGTERM'), 0, 'a graceful stop exits 0')
  await steady.afterMore(100)
  const graceful = steady.take()
  t.same(graceful.failures, [], 'no command failed around the stop')
  await b.restart()
  await settled(a, 3)
  await eventually(() => leads(b), 'b leads again')

  await c.kill('SIGKILL')
  await steady.afterMore(200)
  const killed = steady.take()
  t.same(killed.failures, [], 'none around the kill: they were tried again until the new leaders took them')
  t.comment(
    `longest stall of writes: ${Math.round(graceful.stallMs)} ms around the stop, ${Math.round(killed.stallMs)} ms around the kill`,
  )
})

t.test('no node logged an error, and SIGTERM ends a node with 0', async t => {
  for (const node of nodes) t.notMatch(node.log(), /"level":(50|60)/)
  for (const node of nodes.slice(0, 2)) t.equal(await node.kill('SIGTERM'), 0)
})

interface Accepted {
  readonly replayed: boolean
  readonly replicas: number
  readonly events: readonly object[]
}

const account = (n: number): string => `acc-${n % accounts}`
const amountOf = (n: number): number => 1 + (n % 7)
const lines = (count: number, line: (n: number) => object): string[] =>
  Array.from({ length: count }, (_, n) => JSON.stringify(line(n)))
const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0)

/** `send-command --batch` through all nodes, each first for some of the commands. */
function startBatch(
  name: string,
  commands: readonly string[],
): { readonly summary: Promise<object>; answers(): number } {
  const file = join(place.folder, `${name}.ndjson`)
  writeFileSync(file, commands.join('\n'))
  const io = createMemoryIo(place.folder)
  const targets = nodes.flatMap(({ dataDir }) => ['--data-dir', dataDir])
  const answers = (): string[] => io.out().trimEnd().split('\n')
  const ended = runCommand(['send-command', '--batch', file, '--json', ...targets], io)
  return {
    answers: () => (io.out() === '' ? 0 : answers().length),
    summary: ended.then(code => {
      const last = answers().at(-1) ?? ''
      if (code !== 0) throw new Error(`the batch ended with ${code}: ${last} ${io.err()}`)
      return (JSON.parse(last) as { readonly summary: object }).summary
    }),
  }
}
