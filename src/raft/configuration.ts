// The voters and learners of a partition, stored as the payload of a `config` entry.
import { invariant } from '../core/assert.ts'
import { decodeJson, encodeJson } from '../core/json/json.ts'
import type { ReplicaId } from '../core/partitions/replica-id.ts'

export interface Configuration {
  readonly voters: readonly ReplicaId[]
  readonly learners: readonly ReplicaId[]
}

/** A configuration and the index of the entry that holds it. */
export interface ConfigurationEntry {
  readonly index: number
  readonly configuration: Configuration
}

export const emptyConfiguration: Configuration = { voters: [], learners: [] }

/** Encodes a configuration as UTF-8 JSON. Members are sorted, so that equal configurations have equal bytes. */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const sorted = { voters: [...configuration.voters].sort(), learners: [...configuration.learners].sort() }
  return encodeJson(sorted)
}

/** Decodes the payload of a `config` entry, ignoring unknown fields. */
export function decodeConfiguration(payload: Uint8Array): Configuration {
  const parsed = decodeJson<Partial<Configuration>>(payload)
  const { voters, learners } = parsed
  invariant(
    Array.isArray(voters) && Array.isArray(learners),
    'config entry: voters and learners must be lists',
  )
  return { voters, learners }
}
