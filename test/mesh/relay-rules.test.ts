// For whom, and to whom, a node relays a connection.
import t from 'tap'
import { createRelayRules } from '../../src/mesh/dialling/relay-rules.ts'
import { createManualClock } from './manual-clock.ts'

t.test(
  'a node relays for an accepted peer, to a member, over direct links that are older than the dial',
  async t => {
    const clock = createManualClock()
    const connected = ['client', 'removed', 'member', 'relayed']
    const rules = createRelayRules({
      clock,
      isMember: peerId => ['member', 'relayed', 'absent'].includes(peerId),
      wiring: {
        isUp: peerId => connected.includes(peerId),
        isAllowed: peerId => peerId !== 'removed',
        relayOf: peerId => (peerId === 'relayed' ? 'member' : undefined),
      },
    })
    for (const peerId of connected) rules.onLinkChange(peerId)
    await clock.advance(1000)
    const refusal = (from: string, to: string, dialledMs = 1000) => rules.refusalOf(from, { to, dialledMs })
    t.equal(await refusal('client', 'member'), undefined)
    t.match(await refusal('client', 'member', 1001), /only just connected/)
    t.match(await refusal('removed', 'member'), /does not accept the caller/)
    t.match(await refusal('relayed', 'member'), /does not accept the caller/)
    t.match(await refusal('member', 'client'), /does not know that peer as a member/)
    t.match(await refusal('client', 'relayed'), /no direct connection/)
    t.match(await refusal('client', 'absent'), /no direct connection/)
  },
)
