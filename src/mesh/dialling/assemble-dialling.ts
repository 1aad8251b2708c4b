// Assembles the parts that decide how a mesh connects to its peers. Both adapters use them.
import type { Mesh } from '../mesh.ts'
import { createMemberDialer, type MemberDialer, type MemberDialerInit } from './member-dialer.ts'
import { createReachCheck } from './reach-check.ts'
import { createRelayRules, type RelayRules } from './relay-rules.ts'
import { isDirect } from './wiring.ts'

const diallersMax = 1000

export interface Dialling
  extends Pick<
      Mesh,
      'setMembers' | 'reach' | 'isDialable' | 'unannouncedAddressOf' | 'wasDialled' | 'dialErrorOf'
    >,
    Pick<
      MemberDialer,
      'start' | 'stop' | 'member' | 'members' | 'remember' | 'onLinkChange' | 'secretRefusedBy'
    >,
    Pick<RelayRules, 'refusalOf' | 'setRelayCheck'> {
  /** Must be called when a peer has opened a direct connection to this node. */
  onDialledBy(peerId: string): void
}

export function assembleDialling(init: MemberDialerInit): Dialling {
  const { clock, wiring, log } = init
  const dialer = createMemberDialer(init)
  const reachCheck = createReachCheck({ clock, wiring, dialer })
  const rules = createRelayRules({ clock, wiring, isMember: peerId => dialer.member(peerId) !== undefined })
  /** A member may dial this node before it is listed here, so other peers are recorded too. */
  const diallers = new Set<string>()

  return {
    start() {
      dialer.start()
      reachCheck.start()
    },
    stop() {
      reachCheck.stop()
      dialer.stop()
    },
    setMembers(members) {
      dialer.setMembers(members)
      reachCheck.checkLeaves()
    },
    onLinkChange(peerId) {
      const relay = wiring.relayOf(peerId)
      if (relay !== undefined && wiring.isUp(peerId))
        log.info({ peerId, relay }, 'mesh: a peer cannot be dialled, and is connected through a relay')
      rules.onLinkChange(peerId)
      dialer.onLinkChange(peerId)
      reachCheck.onLinkChange(peerId)
      reachCheck.checkLeaves()
    },
    onDialledBy(peerId) {
      if (diallers.size >= diallersMax)
        for (const known of diallers) if (dialer.member(known) === undefined) diallers.delete(known)
      diallers.add(peerId)
    },
    wasDialled: () => dialer.members().some(({ peerId, isLeaf }) => isLeaf !== true && diallers.has(peerId)),
    reach: dialer.reach,
    secretRefusedBy: dialer.secretRefusedBy,
    dialErrorOf: peerId => (isDirect(wiring, peerId) ? reachCheck : dialer).dialErrorOf(peerId),
    member: dialer.member,
    members: dialer.members,
    remember: dialer.remember,
    isDialable: reachCheck.isDialable,
    unannouncedAddressOf: reachCheck.unannouncedAddressOf,
    refusalOf: rules.refusalOf,
    setRelayCheck: rules.setRelayCheck,
  }
}
