// Finds the lines of a batch that are accepted without being executed, because their command id was used before.
import { hash } from 'node:crypto'
import { LRUCache } from 'lru-cache'
import type { BatchRequest } from '../../api/commands/command-request.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'

/** The number of command ids that are remembered. They need about 20 MB. */
const idsMax = 100_000

export interface UnexecutedLines {
  /** Remembers the line. Returns the number of an earlier, different line with the same id for the same aggregate. */
  findConflict(line: number, request: BatchRequest): number | undefined
  /** Whether an earlier run has executed the command. It must see every outcome. */
  isFromEarlierRun(outcome: Outcome): boolean
}

export function createUnexecutedLines(): UnexecutedLines {
  const seen = new LRUCache<string, { readonly line: number; readonly content: string }>({ max: idsMax })
  /** For each partition, the lowest index that this run is known to have written. */
  const firstIndexes = new Map<number, number>()
  const digest = (...values: unknown[]): string => hash('sha1', JSON.stringify(values), 'base64')
  return {
    findConflict(line, { type, id, commandId, command, data }) {
      const [key, content] = [digest(type, id, commandId), digest(command, data)]
      const first = seen.get(key)
      if (first === undefined) seen.set(key, { line, content })
      return first?.content === content ? undefined : first?.line
    },
    isFromEarlierRun(outcome) {
      if (outcome.type === 'rejected') return false
      const { partition, index } = outcome.position
      const first = firstIndexes.get(partition) ?? Number.POSITIVE_INFINITY
      // A node retries by itself when a leader fails, so a replay may also be of this run's own command.
      if (outcome.replayed) return index < first
      if (outcome.events.length > 0 && index < first) firstIndexes.set(partition, index)
      return false
    },
  }
}
