// The layouts of docs/operate/networks.md on real nodes behind real NAT, each with the faults that it survives.
// websockets.edge.ts has the layout behind nginx, and ../cluster/nat-repairs.slow.ts repairs each node. Needs root, `ip` and `nft`.
import { spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t, { type Test } from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createWorkplace, eventually, type RealNode, run, runHere } from '../e2e/real-node.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { createNatNetwork, type Host } from './nat-network.ts'
import { repairEach, withoutQueries } from './repairs.ts'

const timeoutMs = 120_000
const accounts = Array.from({ length: 8 }, (_, number) => `acc-${number}`)
const deposit = { type: 'DepositMoney', data: { amount: 1 } }

t.setTimeout(900_000)
const network = await createNatNetwork(`gn${process.pid % 100_000}`)
t.teardown(network.close)

async function openBank(t: Test) {
  const place = createWorkplace()
  t.teardown(place.close)
  const secret = ['--secret-file', join(place.folder, 'old.key')]
  await runHere(['keygen', secret[1]])
  const ask = async (node: RealNode, call) => {
    const client = createControlClient({ socketPath: node.ready.control })
    return await call(client).finally(() => client.close())
  }
  const send = (node: RealNode, command) =>
    ask(node, client =>
      Promise.all(accounts.map(id => client.execute('bank_account', id, command, { timeoutMs }))),
    )
  let deposits = 0
  async function pay(...nodes: RealNode[]): Promise<void> {
    deposits += nodes.length
    await Promise.all(nodes.map(node => send(node, deposit)))
  }
  return {
    place,
    secret,
    ask,
    pay,
    start: (name: string, { enter }: Host, ...more: string[]) =>
      place.start(name, [...secret, '--listen', '0.0.0.0:4001', '--partitions', '4', ...more], {
        through: enter,
      }),
    untilPlaced: (node: RealNode) =>
      eventually(async () => {
        const { partitions } = await ask(node, client => client.status())
        return partitions.every(({ leader, voters }) => leader !== null && voters.length === 3)
      }, 'every partition has three voters'),
    open: (node: RealNode) => send(node, { type: 'OpenAccount', data: {} }),
    /** Pays through these nodes during the fault, and again after it. */
    async payDuring(fault: Promise<unknown>, ...nodes: RealNode[]): Promise<void> {
      await Promise.all([fault, pay(...nodes)])
      await pay(...nodes)
    },
    async checkLedger(node: RealNode, more = 0): Promise<void> {
      const loaded = await ask(node, client =>
        Promise.all(accounts.map(id => client.loadAggregate('bank_account', id, { timeoutMs }))),
      )
      t.same(
        loaded.map(({ state }) => state.balance),
        accounts.map(() => deposits + more),
        'each deposit counts once',
      )
    },
  }
}

t.test('with one member behind NAT, any member may fail', async t => {
  const bank = await openBank(t)
  const [first, second, office] = [await network.host(), await network.host(), await network.site()]
  const flags = [
    '--expect',
    '3',
    ...[first, second].flatMap(({ address }) => ['--bootstrap', `${address}:4001`]),
  ]
  const hosts = [first, second, await office.host()]
  const [a, b, c] = await Promise.all(hosts.map((host, index) => bank.start('abc'[index], host, ...flags)))
  await bank.untilPlaced(a)
  await bank.open(c)
  await bank.payDuring(office.setOnline(false), a, b)
  await office.setOnline(true)
  await bank.payDuring(a.kill('SIGKILL'), b, c)
  await bank.checkLedger(c)
})

t.test('two members behind different NATs form a cluster, and need only the public one', async t => {
  const bank = await openBank(t)
  const hosts = [
    await network.host(),
    await (await network.site()).host(),
    await (await network.site()).host(),
  ]
  const flags = ['--expect', '3', '--bootstrap', `${hosts[0].address}:4001`]
  const [a, b, c] = await Promise.all(hosts.map((host, index) => bank.start('abc'[index], host, ...flags)))
  await bank.untilPlaced(a)
  await bank.open(b)
  await eventually(async () => {
    const { stdout } = await runHere(['status', '--data-dir', c.dataDir])
    const text = stdout.replaceAll(/\s+/g, ' ')
    return /directly, so node a .* relays/.test(text) && /loss of node a .* would cost a quorum/.test(text)
  }, 'status shows the relayed link, and names the relay')
  await bank.payDuring(
    a.kill('SIGKILL').then(() => a.restart()),
    b,
    c,
  )
  await bank.payDuring(b.kill('SIGKILL'), a, c)
  await b.restart()

  await a.kill('SIGKILL')
  rmSync(a.dataDir, { recursive: true })
  const { clusterId, peerId } = a.ready
  await bank.payDuring(a.restart(), b, c)
  t.equal(a.ready.clusterId, clusterId, 'an empty node restores the quorum, and joins')
  t.not(a.ready.peerId, peerId)
  await bank.checkLedger(c)
})

t.test('one forwarded port serves a leaf and a client', async t => {
  const bank = await openBank(t)
  const [office, home] = [await network.site(), await network.site()]
  const hosts = [await office.host(), await office.host(), await office.host()]
  const flags = ['--expect', '3', '--bootstrap', `${hosts[0].address}:4001`]
  const members = await Promise.all(hosts.map((host, index) => bank.start('abc'[index], host, ...flags)))
  await bank.untilPlaced(members[0])
  const { partitions } = await bank.ask(members[0], client => client.status())
  const forwarded = members.findIndex(({ ready }) => ready.peerId !== partitions[0].leader)
  await office.forward(14_001, hosts[forwarded])
  const [port, laptop] = [`${office.address}:14001`, await home.host()]

  const leaf = await bank.start('leaf', laptop, '--role', 'query', '--bootstrap', port)
  await bank.open(leaf)
  await eventually(async () => {
    const { members, problems } = await bank.ask(leaf, client => client.status())
    return problems.length === 0 && members.find(({ name }) => name === 'leaf').relayedLinks.length === 2
  }, 'the leaf reaches all members, and is no problem')

  const balance = (options = {}) =>
    bank.ask(leaf, client => client.query('balance', 'get', { id: accounts[0] }, options))
  await bank.pay(leaf)
  t.match(await balance({ after: 'now', timeoutMs }), { amount: 1 })
  await home.setOnline(false)
  await bank.pay(members[forwarded])
  t.match(await balance(), { amount: 1 }, 'the leaf answers offline')
  await home.setOnline(true)

  const input = accounts
    .map(id => `${JSON.stringify({ type: 'bank_account', id, command: deposit.type, data: deposit.data })}\n`)
    .join('')
  const client = ['send-command', '--batch', '-', '--peer', port, '--timeout', '120s', ...bank.secret]
  t.match(await run(client, { input, through: laptop.enter }), { code: 0 })
  const lost = members.find((_, index) => index !== forwarded)
  const sending = lost.kill('SIGKILL').then(() => run(client, { input, through: laptop.enter }))
  await bank.payDuring(sending, leaf)
  t.match(await sending, { code: 0 })
  await bank.checkLedger(leaf, 2)
  t.match(await balance({ after: 'now', timeoutMs }), { amount: 6 }, 'the leaf has caught up')
})

t.test('a client at a forwarded port outlasts the disk of each member, and a rotation', async t => {
  const { place, ...bank } = await openBank(t)
  const [office, laptop] = [await network.site(), await (await network.site()).host()]
  const hosts = [await office.host(), await office.host(), await office.host()]
  // The middle one, so that the client's secret changes in the middle of a pass.
  const forwarded = 1
  await office.forward(14_001, hosts[forwarded])
  const flags = [
    ...['--listen', '0.0.0.0:4001', '--partitions', '2', '--expect', '3'],
    ...withoutQueries(place.folder),
    ...hosts.flatMap(({ address }) => ['--bootstrap', `${address}:4001`]),
  ]
  const start = (index: number, secretFlags: readonly string[]) =>
    place.start('abc'[index], [...flags, ...secretFlags], { through: hosts[index].enter })
  const nodes = await Promise.all(hosts.map((_, index) => start(index, bank.secret)))
  await bank.untilPlaced(nodes[0])
  await bank.open(nodes[0])

  let balance = 0
  function startClient(secret: string) {
    const [program, ...words] = [
      ...laptop.enter,
      process.execPath,
      join(import.meta.dirname, 'paying-client.ts'),
    ]
    const child = spawn(...withoutTapHooks(program, [...words, `${office.address}:14001`, secret]), {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    t.teardown(() => child.kill())
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
    async function pay(when: string): Promise<void> {
      child.stdin.write(`${accounts.join(' ')}\n`)
      balance += 1
      t.equal((await lines.next()).value, JSON.stringify(accounts.map(() => balance)), when)
    }
    return { secret, pay }
  }
  let client = startClient(bank.secret[1])
  await client.pay('at first')
  for await (const { index, secret, after } of repairEach({ nodes, folder: place.folder, start })) {
    if (index === forwarded && secret !== client.secret) client = startClient(secret)
    await client.pay(after)
  }
})
