// Keeps the checkpoints of a partition's handlers in its row, under the leader's fence.
import { messageOf } from '../core/errors.ts'
import type { LeaderNotes } from '../replication/partition-engine.ts'
import type { EngineContext } from './engine-context.ts'
import { isTransient } from './log-store.ts'

export function createLeaderNotes({ self, database, health, groups, guard }: EngineContext): LeaderNotes {
  return {
    async save(partition, note) {
      const group = groups.get(partition)
      if (group === undefined || !group.isLeading) return false
      const { term, epoch } = group
      const stepDown = (reason: string): void =>
        guard(() => {
          if (group.epoch === epoch) group.follow(term, null, reason)
        })
      try {
        const isSaved = await database.saveNote({ partition, term, leader: self }, note)
        if (!isSaved) stepDown('the database refused its note')
        return isSaved
      } catch (error) {
        health.failed(error)
        // The statement may still arrive, and would then replace a later note of this term.
        if (isTransient(error)) stepDown(`its note failed: ${messageOf(error)}`)
        throw error
      }
    },
    read: partition => database.note(partition),
  }
}
