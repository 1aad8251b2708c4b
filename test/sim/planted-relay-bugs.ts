// Planted bugs in the code that relays connections between members behind NAT.
import type { PlantedBug } from './planted-bugs.ts'

const common = { seedsMax: 5, inWorld: 'nat' } as const

export const relayBugs: readonly PlantedBug[] = [
  {
    ...common,
    name: 'relay-forgets-returning-member',
    what: 'a relay that has once lost a member never relays to it again',
    changes: [
      {
        file: 'src/mesh/dialling/relay-rules.ts',
        find: 'if (isDirect(wiring, peerId)) directSinceMs.set(peerId, clock.now())\n      else directSinceMs.delete(peerId)',
        replace:
          'if (!isDirect(wiring, peerId)) directSinceMs.set(peerId, Infinity)\n      else if (!directSinceMs.has(peerId)) directSinceMs.set(peerId, clock.now())',
      },
    ],
  },
  {
    ...common,
    name: 'relayed-link-stays',
    what: 'a member that is connected through a relay is never dialled directly again',
    changes: [
      {
        file: 'src/mesh/dialling/member-dialer.ts',
        find: 'targets.get(peerId) === target && !isDirect(wiring, peerId)',
        replace: 'targets.get(peerId) === target && !wiring.isUp(peerId)',
      },
    ],
  },
]
