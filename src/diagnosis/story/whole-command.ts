// Finds all events of a command that has changed several aggregates of a group. Its entries are adjacent in the log.
import type { EventEnvelope } from '../../core/events/event.ts'
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import { limits } from '../../core/limits.ts'
import { PartitionUnreadable, readOne, type ScanNeeds } from './scan-backwards.ts'

/** Returns the ids of the events in log order, or null if the partition cannot be read now. */
export async function eventIdsOfCommand(
  needs: ScanNeeds,
  { position: { partition, index }, commandId }: EventEnvelope,
): Promise<readonly string[] | null> {
  /** Returns no rows for an entry whose events were removed. */
  async function entryAt(at: number): Promise<readonly StoredEvent[]> {
    const { events, throughIndex } = await readOne(needs, partition, { afterIndex: at - 1, limit: 1 })
    if (throughIndex < at) throw new PartitionUnreadable()
    return events.filter(row => row.index === at)
  }
  const continues = ([first]: readonly StoredEvent[]): boolean =>
    first === undefined || (first.commandId === commandId && first.isWithNext === true)

  try {
    const rows: StoredEvent[] = []
    for (let at = index - 1; at >= Math.max(1, index - limits.aggregatesPerCommandMax); at -= 1) {
      const entry = await entryAt(at)
      if (!continues(entry)) break
      rows.unshift(...entry)
    }
    for (let at = index; at <= index + limits.aggregatesPerCommandMax; at += 1) {
      const entry = await entryAt(at)
      rows.push(...entry.filter(row => row.commandId === commandId))
      if (!continues(entry)) break
    }
    return rows.map(eventIdOf)
  } catch (error) {
    if (error instanceof PartitionUnreadable) return null
    throw error
  }
}
