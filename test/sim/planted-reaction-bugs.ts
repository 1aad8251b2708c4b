// Planted bugs in how reactions receive routed events and skip the others, and in how timers wait for them.
import type { PlantedBug } from './planted-bugs.ts'

const bug = (name: string, what: string, file: string, find: string, replace: string): PlantedBug => ({
  name: `reaction-${name}`,
  what,
  seedsMax: 40,
  inWorld: 'reactions',
  changes: [{ file: `src/readers/${file}`, find, replace }],
})

const timerBug = (...parts: Parameters<typeof bug>): PlantedBug => ({ ...bug(...parts), inWorld: 'timers' })

const pauseBug = (...parts: Parameters<typeof bug>): PlantedBug => ({ ...bug(...parts), inWorld: 'pauses' })

export const routedReactionBugs: readonly PlantedBug[] = [
  pauseBug(
    'pause-forgotten',
    'a new leader does not know that a process manager is paused',
    'reactions/pauses.ts',
    'positions[processKey(name)] === 1',
    'false',
  ),
  {
    name: 'budget-never-wakes',
    what: 'the read budget does not become idle after its last reader, so later readers wait forever',
    seedsMax: 20,
    inWorld: 'backlogs',
    changes: [
      {
        file: 'src/time/read-budget.ts',
        find: "if (queue.isEmpty) state = 'idle'",
        replace: "if (queue.isEmpty) state = 'scheduled'",
      },
    ],
  },
  {
    ...bug(
      'backlog-keeps-its-slot',
      'a finished row of a backlog still counts as running, so process managers stall',
      'reactions/cursor/backlog-commands.ts',
      'running -= 1',
      '',
    ),
    inWorld: 'backlogs',
  },
  bug(
    'skips-a-match',
    'a reaction that is still reading the log accepts a later delivery, and skips the events in between',
    'reactions/cursor/read-window.ts',
    'afterIndex <= this.#readIndex && this.#readIndex < throughIndex',
    'this.#readIndex < throughIndex',
  ),
  bug(
    'sleeps-through-a-match',
    'a filter without aggregate types wakes its reaction for no event, so the events count as skipped',
    'reactions/reaction.ts',
    '!isSystemType(kind.aggregateType) && passesSinceRenamed',
    'filter.aggregateTypes !== undefined && passesSinceRenamed',
  ),
  bug(
    'checkpoints-too-early',
    'skipped entries are checkpointed although an earlier event is still being handled',
    'reactions/partition/partition-cursors.ts',
    'for (const routed of cursors.values()) routed.recordSkipped()',
    'for (const key of cursors.keys()) checkpointer.note(key, commitIndex(), { performed: 1, passed: 0 })',
  ),
  bug(
    'done-too-early',
    'a reaction counts as done with all routed entries, so events are removed before it has handled them',
    'reactions/cursor/routed-cursor.ts',
    'this.#skip(this.cursor.position())',
    'this.#skip(this.#route.dueIndex())',
  ),
  timerBug(
    'timer-does-not-wait',
    'a timer fires when it is due, although an earlier event has not reached its instance',
    'process/timers.ts',
    'barrier.passedAt(now)',
    'now',
  ),
  timerBug(
    'timer-ignores-lost-leader',
    'a timer does not wait for a partition whose leader does not answer',
    'process/process-progress.ts',
    '[...reports, ...(await Promise.all(asked))]',
    'reports',
  ),
]
