// A joining node follows a redirect only if it names a leader and its addresses.
import t from 'tap'
import { createJoin } from '../../../src/cluster/joining/joining.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { oldestLevel } from '../../../src/core/level.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

/** Returns the peers that a node asks, if its first request is refused with these details. */
async function askedAfter(details) {
  const clock = createManualClock()
  const asked: string[] = []
  const mesh = {
    resolve: async address => [address],
    connect: async () => 'member',
    isConnected: () => true,
    relayOf: () => undefined,
    async reach() {},
  }
  async function request(peerId, method) {
    if (method === 'cluster.describe')
      return Buffer.from(JSON.stringify({ settings: {}, nodes: [], levels: { cluster: oldestLevel } }))
    if (asked.push(peerId) === 1) throw new GlynError('NOT_LEADER', 'it does not lead', { details })
    return Buffer.from('{}')
  }
  const join = createJoin({ mesh, rpc: { request }, clock, self: () => ({}) })
  const joined = join(['address'], {}, { signal: new AbortController().signal, onProgress() {} })
  await clock.advance(2000)
  await joined
  return asked
}

t.test('after an incomplete redirect, the same member is asked again', async t => {
  t.same(await askedAfter({ leader: 'leader', addresses: ['other'] }), ['member', 'leader'])
  for (const details of [
    { leader: 'leader', addresses: [] },
    { leader: 'leader' },
    { leader: null },
    undefined,
  ])
    t.same(await askedAfter(details), ['member', 'member'])
})
