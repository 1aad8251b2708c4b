// A copy of a data directory runs beside its original. Both use real sockets and files.
import { createHash } from 'node:crypto'
import dns from 'node:dns/promises'
import { once } from 'node:events'
import { cpSync, readdirSync, readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createNode, type NodeOptions } from '../../src/index.ts'
import { findDuplicates } from '../../src/mesh/libp2p/duplicate-identity.ts'
import { createEphemeralIdentity, loadOrCreateIdentity } from '../../src/mesh/libp2p/identity.ts'
import { createLibp2pMesh } from '../../src/mesh/libp2p/libp2p-mesh.ts'
import { watchForDuplicate } from '../../src/node/duplicate-node.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { lockDirectory } from '../../src/store/directory-lock.ts'
import { closedPort } from '../support/closed-port.ts'
import { directoryOf } from '../support/directory-of.ts'
import { eventually } from '../support/eventually.ts'

t.setTimeout(180_000)

const secretOf = (digit: string): Uint8Array =>
  Buffer.from(`/key/swarm/psk/1.0.0/\n/base16/\n${digit.repeat(64)}`)
const at = (port: number): string => `/ip4/127.0.0.1/tcp/${port}`

async function start(t: Test, dataDirectory: string, port: number, options: Partial<NodeOptions> = {}) {
  const defaults = { topic: 'copies', partitions: 1, aggregates: [], secret: secretOf('a') }
  const node = await createNode({ ...defaults, dataDirectory, listen: [at(port)], ...options })
  t.teardown(() => node.close())
  return node
}

/** Returns the directory of a stopped one-node cluster, a copy of it, and a port for each. */
async function copyNode(t: Test) {
  const root = directoryOf(t)
  const [original, copy] = [join(root, 'original'), join(root, 'copy')]
  const port = await closedPort()
  const node = await start(t, original, port)
  const copyPort = await closedPort()
  await node.close()
  cpSync(original, copy, { recursive: true })
  return { original, copy, port, copyPort }
}

const hashFiles = (directory: string): readonly string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter(entry => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .map(path => `${path} ${createHash('sha256').update(readFileSync(path)).digest('hex')}`)

async function serve(t: Test, onSocket: (socket: Socket) => void): Promise<number> {
  const server = createServer(socket => {
    socket.on('error', () => socket.destroy())
    onSocket(socket)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => void server.close())
  return (server.address() as AddressInfo).port
}

const proxyTo = (t: Test, port: number): Promise<number> =>
  serve(t, socket => {
    const target = connect(port, '127.0.0.1').on('error', () => socket.destroy())
    socket.on('close', () => target.destroy())
    socket.pipe(target).pipe(socket)
  })

t.test('a copy does not start beside its original, and changes no file', async t => {
  const { original, copy, port, copyPort } = await copyNode(t)
  const running = await start(t, original, port)
  const { peerId } = (await running.status()).node
  const before = hashFiles(copy)
  const cases: Record<string, Partial<NodeOptions>> = {
    'an address': { bootstrap: [`127.0.0.1:${port}`] },
    'an address with the peer id': { bootstrap: [`${at(port)}/p2p/${peerId}`] },
    'a name, after its own address': { bootstrap: [at(copyPort), `localhost:${port}`] },
    'a proxy': { bootstrap: [at(await proxyTo(t, port))] },
  }
  for (const [name, options] of Object.entries(cases)) {
    const message = /another process at .* has the identity of this node.*keep both directories/
    await t.rejects(start(t, copy, copyPort, options), { code: 'IDENTITY_MISMATCH', message }, name)
  }
  t.strictSame(hashFiles(copy), before)
  await t.rejects(
    start(t, original, copyPort, { bootstrap: [at(port)] }),
    { code: 'ALREADY_RUNNING' },
    'a second start on the same directory is no copy',
  )
  t.match(await running.status(), { problems: [] })

  await running.close()
  const mute = await serve(t, socket => socket.resume())
  const restarted = await start(t, original, port, { bootstrap: [at(mute), at(port)] })
  t.match(
    await restarted.status(),
    { problems: [] },
    'an address that never answers does not prevent a start',
  )
})

t.test('a node that is stopping on the same directory is not taken for a copy', async t => {
  const { original, port, copyPort } = await copyNode(t)
  const { privateKey } = await loadOrCreateIdentity(join(original, 'identity.key'))
  const network = { scope: 'copies', secret: secretOf('a'), clock: systemClock }
  const stopping = await createLibp2pMesh({ ...network, privateKey, listen: [at(port)] })
  await stopping.start()
  t.teardown(() => stopping.stop())
  const lock = lockDirectory(original)
  t.teardown(() => lock.release())
  stopping.libp2p.addEventListener('connection:open', () => lock.release())
  const mute = await serve(t, socket => socket.resume())
  const bootstrap = [at(port), at(mute)]
  await t.rejects(start(t, original, copyPort, { bootstrap }), { code: 'ALREADY_RUNNING' })
})

t.test('a running copy reports an original that starts later, until that stops', async t => {
  const { original, copy, port, copyPort } = await copyNode(t)
  const errors: string[] = []
  const log = { ...silentLog, error: (_: object, text: string) => void errors.push(text) }
  const own = [at(copyPort), at(await proxyTo(t, copyPort))]
  const early = await start(t, copy, copyPort, { bootstrap: [...own, at(port)], log })
  const problems = async (): Promise<string> => JSON.stringify((await early.status()).problems)
  t.equal(await problems(), '[]', 'its own addresses are harmless')

  const late = await start(t, original, port)
  await eventually(() => errors.length > 0, 'the copy logs it', 90_000)
  t.match(errors, [`process at ${at(port)} has the identity of this node`])
  t.match(await problems(), /has the identity of this node/)
  await late.close()
  await eventually(async () => (await problems()) === '[]', 'the problem ends', 90_000)
})

t.test('the probe tells a node from its copy', async t => {
  const { peerId, privateKey } = await createEphemeralIdentity()
  const network = { scope: 'copies', secret: secretOf('a'), clock: systemClock }
  async function listen() {
    const mesh = await createLibp2pMesh({ ...network, privateKey, listen: [at(0)] })
    await mesh.start()
    t.teardown(() => mesh.stop())
    return { mesh, port: Number(/tcp\/(\d+)/.exec(mesh.addresses()[0])?.[1]) }
  }
  const [own, copy] = [await listen(), await listen()]
  const limits = { answerMs: 30_000, handshakeMs: 30_000 }
  const search = { ...network, peerId, own: own.mesh, limits, signal: new AbortController().signal }

  const addresses = [at(own.port), at(own.port), at(await proxyTo(t, own.port))]
  t.match(await findDuplicates({ ...search, addresses }), {
    duplicates: [],
    unanswered: [],
    cleared: { length: 2 },
  })

  t.strictSame(
    await findDuplicates({ ...search, addresses: [at(own.port), at(copy.port)] }),
    { duplicates: [at(copy.port)], unanswered: [], cleared: [at(own.port)] },
    'beside a copy, its own host is cleared',
  )

  const rotating = { ...search, own: undefined, secret: secretOf('b'), nextSecret: secretOf('a') }
  t.strictSame(
    await findDuplicates({ ...rotating, addresses: [at(copy.port)] }),
    { duplicates: [at(copy.port)], unanswered: [], cleared: [] },
    'also during a rotation of the secret',
  )
})

t.test(
  'the search dials a host that has answered only once, and continues with the others of its name',
  async t => {
    const network = { scope: 'copies', secret: secretOf('a'), clock: systemClock }
    async function listen(address: string, { privateKey }) {
      const mesh = await createLibp2pMesh({ ...network, privateKey, listen: [address] })
      await mesh.start()
      t.teardown(() => mesh.stop())
      return mesh
    }
    const identity = await createEphemeralIdentity()
    const own = await listen(at(0), identity)
    const port = await closedPort()
    const member = await listen(at(port), await createEphemeralIdentity())
    let probes = 0
    member.libp2p.addEventListener('connection:open', () => (probes += 1))
    let rounds = 0
    const { lookup } = dns
    dns.lookup = async () => {
      rounds += 1
      return ['127.0.0.1', '127.0.0.2'].map(address => ({ address, family: 4 }))
    }
    syncBuiltinESMExports()
    t.teardown(() => {
      dns.lookup = lookup
      syncBuiltinESMExports()
    })

    // This shortens the pauses between the rounds. The probe's own limits are counted in ticks.
    const clock = { ...systemClock, after: (ms, action) => systemClock.after(ms >= 3000 ? 10 : ms, action) }
    const options = { ...network, bootstrap: [`/dns4/nodes.test/tcp/${port}`], log: silentLog }
    const watched = watchForDuplicate(own, options, clock)
    t.teardown(() => watched.stop())
    await eventually(() => rounds > 3, 'several rounds have passed', 90_000)
    t.equal(probes, 1)
    await listen(`/ip4/127.0.0.2/tcp/${port}`, identity)
    await eventually(
      () => watched.duplicateAddress() !== undefined,
      'a copy at the other host is found',
      90_000,
    )
    t.equal(probes, 1)
  },
)
