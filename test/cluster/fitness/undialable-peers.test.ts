// A member that cannot be dialled hears it from the others, and also when it is over.
import t from 'tap'
import { createUndialablePeers } from '../../../src/cluster/fitness/undialable-peers.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { silentLog } from '../../../src/core/log.ts'
import type { RpcHandler } from '../../../src/mesh/rpc.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

t.test('silence does not take back that a node cannot be dialled', async t => {
  const clock = createManualClock()
  const facts = { isDialable: true, isBusy: false }
  const served = new Map<string, Map<string, RpcHandler>>()
  const [, b] = ['a', 'b'].map(self => {
    const own = new Map<string, RpcHandler>()
    served.set(self, own)
    const other = self === 'a' ? 'b' : 'a'
    const peers = createUndialablePeers({
      mesh: {
        connectedPeers: () => [other],
        isConnected: () => true,
        relayOf: () => undefined,
        onPeerChange() {},
        isDialable: () => self === 'b' || facts.isDialable,
      } as never,
      rpc: {
        serve: (method, handler) => void own.set(method, handler),
        close() {},
        async request(peerId, method, body) {
          if (facts.isBusy) throw new GlynError('TIMEOUT', 'busy')
          return (await served.get(peerId)?.get(method)?.(self, body)) ?? new Uint8Array()
        },
      },
      clock,
      log: silentLog,
      isFullMember: () => true,
    })
    peers.start()
    t.teardown(() => peers.stop())
    return peers
  })
  facts.isDialable = false
  await clock.advance(10_000)
  t.same(b?.there(), ['a'])
  facts.isBusy = true
  await clock.advance(120_000)
  t.same(b?.there(), ['a'], 'a has said nothing since')
  facts.isDialable = true
  facts.isBusy = false
  await clock.advance(10_000)
  t.same(b?.there(), [], 'it has said that it is over')
})
