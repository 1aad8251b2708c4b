import os from 'node:os'
import t from 'tap'
import { createEphemeralIdentity } from '../../src/mesh/libp2p/identity.ts'
import { createLibp2pMesh } from '../../src/mesh/libp2p/libp2p-mesh.ts'
import { createSwarmKey } from '../../src/mesh/libp2p/swarm-key.ts'
import { isLoopbackAddress, parseContactAddress, parseListenAddress } from '../../src/mesh/listen-address.ts'
import { startMesh } from './libp2p-cluster.ts'
import { realClock } from './real-clock.ts'

const peer = '/p2p/12D3KooWKepjtjQmHcms4QEQ71TMJKZ6Ye336aW4LfWMQHFVcc7p'

t.test('loopback is 127.0.0.0/8, ::1 and localhost', async t => {
  for (const one of [
    '/ip4/127.0.0.1/tcp/0',
    '/ip4/127.9.9.9/tcp/1',
    '/ip6/::1/tcp/0',
    '/dns4/localhost/tcp/1',
  ]) {
    t.equal(isLoopbackAddress(one), true, one)
    t.equal(isLoopbackAddress(`${one}${peer}`), true, one)
  }
  for (const one of [
    '/ip4/0.0.0.0/tcp/0',
    '/ip4/10.0.0.1/tcp/1',
    '/ip6/::/tcp/0',
    '/dns4/localhost.evil.net/tcp/1',
    'x',
  ]) {
    t.equal(isLoopbackAddress(one), false, one)
  }
})

t.test('an address is read, or refused by name', async t => {
  t.same(parseListenAddress('/ip4/127.0.0.1/tcp/4001'), { host: '127.0.0.1', port: 4001 })
  t.same(parseListenAddress(`/dns4/a.example/tcp/1${peer}`), { host: 'a.example', port: 1 })
  const cases: readonly [string, RegExp][] = [
    ['127.0.0.1:4001', /address is "127\.0\.0\.1:4001"/],
    ['/ip4/127.0.0.1', /its transport is missing/],
    ['/ip4/127.0.0.1/udp/1', /its transport is udp/],
    ['/ip4/127.0.0.1/udp/1/quic-v1', /its transport is udp/],
    ['/ip4/127.0.0.1/tcp/1/tls', /the port is followed by \/tls/],
    ['/ip4/127.0.0.1/tcp/1/http-path/a', /the port is followed by \/http-path/],
    ['/ip4/999.0.0.1/tcp/1', /allowed: host:port, \/ip4/],
    ['/unix/tmp', /does not start with a host/],
  ]
  for (const [address, message] of cases) {
    t.throws(() => parseListenAddress(address), { code: 'INVALID_CONFIGURATION', message }, address)
  }
})

t.test('others are looked for at a host and a port, or at a multiaddr', async t => {
  const cases: readonly [string, string][] = [
    ['node-1:4001', '/dns/node-1/tcp/4001'],
    ['10.0.0.1:4001', '/ip4/10.0.0.1/tcp/4001'],
    ['[fd77::1]:4001', '/ip6/fd77::1/tcp/4001'],
    ['/dns4/node-1/tcp/4001', '/dns4/node-1/tcp/4001'],
    [`/ip4/10.0.0.1/tcp/4001${peer}`, `/ip4/10.0.0.1/tcp/4001${peer}`],
    [`/ip6zone/eth0/ip6/fe80::1/tcp/4001${peer}`, `/ip6zone/eth0/ip6/fe80::1/tcp/4001${peer}`],
    ['/dnsaddr/nodes.example', '/dnsaddr/nodes.example'],
    ['ws://10.0.0.1', '/ip4/10.0.0.1/tcp/80/ws'],
    ['ws://[fd77::1]:4001/', '/ip6/fd77::1/tcp/4001/ws'],
    ['WSS://Example.org/glyn/n1', '/dns/example.org/tcp/443/tls/ws/http-path/glyn%2Fn1'],
    [
      `/dns4/example.org/tcp/443/wss/http-path/glyn${peer}`,
      `/dns4/example.org/tcp/443/wss/http-path/glyn${peer}`,
    ],
  ]
  for (const [text, address] of cases) t.equal(parseContactAddress(text), address)
  for (const text of [
    'node-1',
    'node-1:',
    'node-1:70000',
    'node-1:0',
    '999.0.0.1:1',
    'a b:1',
    'ws://',
    'ws://node-1:0',
    'wss://node-1/glyn?token=1',
    'wss://ann:password@node-1',
    '::1:4001',
    '',
  ])
    t.throws(
      () => parseContactAddress(text),
      { code: 'INVALID_CONFIGURATION', message: /allowed: host:port/ },
      text,
    )
  t.throws(() => parseContactAddress('/ip4/10.0.0.1/udp/1'), { message: /its transport is udp/ })
})

t.test('an announced address is what others are told', async t => {
  const mesh = await startMesh(t, { announce: ['/dns4/node-1.example/tcp/4001'] })
  t.same(mesh.addresses(), [`/dns4/node-1.example/tcp/4001/p2p/${mesh.peerId}`])
})

t.test(
  'a node tells of all that it listens on: public addresses and names need nobody to confirm them',
  async t => {
    const real = os.networkInterfaces
    t.teardown(() => {
      os.networkInterfaces = real
    })
    const card = (address: string, family: 'IPv4' | 'IPv6', internal = false) =>
      ({ address, family, internal, netmask: '', mac: '', cidr: null, scopeid: 0 }) as os.NetworkInterfaceInfo
    os.networkInterfaces = () => ({
      lo: [card('127.0.0.1', 'IPv4', true)],
      eth0: [card('10.0.0.5', 'IPv4'), card('95.216.10.20', 'IPv4'), card('2a01:4f8:c0c::1', 'IPv6')],
    })
    const hostsOf = async (listen: string): Promise<readonly string[]> => {
      const mesh = await startMesh(t, { listen: [listen], secret: createSwarmKey() })
      return mesh.addresses().map(address => address.replace(/\/tcp\/.*/, ''))
    }
    t.same(await hostsOf('/ip4/0.0.0.0/tcp/0'), ['/ip4/127.0.0.1', '/ip4/10.0.0.5', '/ip4/95.216.10.20'])
    t.same(await hostsOf('/dns4/localhost/tcp/0'), ['/dns4/localhost'])

    const mesh = await startMesh(t, {
      listen: ['/ip4/0.0.0.0/tcp/0', '/ip4/0.0.0.0/tcp/0/ws'],
      secret: createSwarmKey(),
    })
    const before = mesh.addresses()
    os.networkInterfaces = () => {
      throw Object.assign(new Error('uv_interface_addresses returned Unknown system error 24'), {
        code: 'ERR_SYSTEM_ERROR',
        errno: 24,
      })
    }
    t.same(mesh.addresses(), before, 'without a file descriptor, it tells the last known addresses')
  },
)

t.test('a port that is taken is named', async t => {
  const mesh = await startMesh(t)
  const taken = mesh.addresses()[0]?.replace(/\/p2p\/.*/, '') ?? ''
  const { privateKey } = await createEphemeralIdentity()
  const second = await createLibp2pMesh({ privateKey, scope: 'default', listen: [taken], clock: realClock })
  const message = new RegExp(
    `^cannot listen on ${taken}: listen EADDRINUSE: address already in use [\\d.:]+$`,
  )
  await t.rejects(second.start(), { code: 'INVALID_CONFIGURATION', message })
  await second.stop()
})
