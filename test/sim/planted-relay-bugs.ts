// A planted bug in the code that relays connections between members behind NAT.
import type { PlantedBug } from './planted-bugs.ts'

export const relayBugs: readonly PlantedBug[] = [
  {
    seedsMax: 5,
    inWorld: 'nat',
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
]
