// Checks that a partial export can be resumed. `recover` keeps the id of the cluster but reuses the positions that it
// has lost, so a resumed export could join two histories into one file whose checksums are all valid.
import type { EventEnvelope } from '../../core/events/event.ts'
import { formatToken } from '../../core/history/token.ts'
import type { EventSource } from './event-source.ts'

/**
 * Whether the source has none of these events replaced. Each must be the first exported event of its command. Data is
 * not compared, because erasure and upcasting change it. A partition that ends before its event passes: a stopped node
 * may know of fewer commits, and nothing of that partition will be appended.
 */
export async function hasSameHistory(
  source: EventSource,
  events: Iterable<EventEnvelope>,
  options: { readonly types: readonly string[] | null; readonly signal: AbortSignal },
): Promise<boolean> {
  for (const { id, commandId, time, position } of events) {
    const found = await firstEventFrom(source, position, options)
    if (found === undefined) continue
    const isSame = found.id === id && found.commandId === commandId && found.time === time
    if (!isSame || found.position.index !== position.index) return false
  }
  return true
}

async function firstEventFrom(
  source: EventSource,
  { partition, index }: EventEnvelope['position'],
  { types, signal }: { readonly types: readonly string[] | null; readonly signal: AbortSignal },
): Promise<EventEnvelope | undefined> {
  if (index > (source.heads.get(partition) ?? 0)) return undefined
  // The other partitions start at their heads, so that they are not read.
  const from = formatToken(new Map(source.heads).set(partition, index - 1))
  for await (const event of source.events({ from, types, signal }))
    if (event.position.partition === partition) return event
  // An aborted source ends without an error, which must not pass for the end of the partition.
  signal.throwIfAborted()
  return undefined
}
