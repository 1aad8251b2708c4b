// The order in which every store lists names and aggregates.
import type { AggregateKey } from '../core/aggregate/command.ts'

/** Compares UTF-8 bytes, as the databases do. */
export const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b))

export const byKey = (a: AggregateKey, b: AggregateKey): number =>
  byBytes(a.type, b.type) || byBytes(a.id, b.id)
