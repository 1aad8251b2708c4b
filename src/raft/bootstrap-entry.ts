// The first entry of a new partition, which holds its initial configuration.
import { type Configuration, encodeConfiguration } from './configuration.ts'
import { type Entry, genesisHash, type HashEntry } from './entry.ts'

/**
 * Returns entry 1 of term 1. The driver must persist it with the hard state `{ term: 1, vote: null, commit: 1 }` on
 * every replica of the configuration before it creates their state machines.
 */
export function bootstrapEntry(init: {
  readonly configuration: Configuration
  readonly hashEntry: HashEntry
}): Entry {
  const payload = encodeConfiguration(init.configuration)
  const draft = { index: 1, term: 1, kind: 'config', payload } as const
  return { ...draft, hash: init.hashEntry(genesisHash, draft) }
}
