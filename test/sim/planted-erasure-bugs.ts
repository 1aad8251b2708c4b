// Planted bugs in the stand-ins of events, in the rebuilds of read models, and in workflows and unique values after an erasure.
import type { PlantedBug } from './planted-bugs.ts'

const bug = (name: string, what: string, file: string, find: string, replace: string): PlantedBug => ({
  name,
  what,
  seedsMax: 10,
  inWorld: 'forgetting',
  changes: [{ file, find, replace }],
})

export const erasureBugs: readonly PlantedBug[] = [
  bug(
    'erased-event-vanishes',
    'an erased event loses its type and its kept fields, which frees its seat',
    'src/store/event-cipher.ts',
    'if (rest !== undefined) return { ...row,',
    'if (false) return { ...row,',
  ),
  bug(
    'read-is-not-recorded',
    'a read model does not record the keys that it has read, so it counts as clean',
    'src/readers/query/thread/read-model/read-keys.ts',
    'this.#pending.add(key)',
    '',
  ),
  bug(
    'every-erasure-rebuilds',
    'a query is rebuilt for a person whose fields it has never read',
    'src/readers/query/thread/destroyed-keys.ts',
    'if (!readKeys.has(id)) continue',
    'if (!areRecent) continue',
  ),
  bug(
    'workflow-reads-personal-field',
    'a process manager can copy a personal field into its state',
    'src/readers/process/personal-reads.ts',
    "throw withFault(refusal, 'personal')",
    '',
  ),
  bug(
    'erases-unsent-result',
    'forget destroys the key of a recorded result whose commands are not sent yet',
    'src/readers/activity/before-erasure.ts',
    'if (read.length === 0) return',
    'return',
  ),
  bug(
    'repeats-call-with-stand-ins',
    'a call with an unknown outcome counts as untried after the erasure',
    'src/readers/activity/perform-activity.ts',
    'this.#row.isErased === true && (await this.#has(this.#callingId))',
    'false',
  ),
  bug(
    'rebuild-drops-kept-amounts',
    'an automatic rebuild replaces a read model that has kept the amounts of a deleted aggregate',
    'src/readers/query/host/loss-check.ts',
    'return hasNewDeletions && this.#mayKeepDeleted()',
    'return false',
  ),
  bug(
    'deletion-before-fsync',
    'events are deleted while a power failure can still take their amounts from a read model',
    'src/features/retention/member-reports.ts',
    'query.sync(queryMs)',
    'query.commit(queryMs)',
  ),
  bug(
    'budget-saves-nothing',
    'every automatic rebuild is followed by a rest',
    'src/readers/query/host/due-rebuilds.ts',
    'clock.wallTime(), -savedMsMax)',
    'clock.wallTime(), 0)',
  ),
  bug(
    'failing-query-is-not-rebuilt',
    'a query that fails on its outdated rows never starts its due rebuild',
    'src/readers/query/host/due-rebuilds.ts',
    'return isFailing || (',
    'return (',
  ),
  bug(
    'result-is-not-linked',
    'the result of an activity is not erased with the people whom it has loaded',
    'src/features/erasure/derived-subjects.ts',
    'if (keys.length === 0 || init.level() < levelForDerivedSubjects) return true',
    'return true',
  ),
  {
    ...bug(
      'returning-node-answers',
      'a node that was no member during an erasure answers from its old read model',
      'src/readers/query/host/returning-check.ts',
      'isOpen = this.#init.isReturning()',
      'isOpen = false',
    ),
    world: { engine: 'database' },
  },
  bug(
    'stand-in-waits-for-pass',
    'the stand-in of a unique value stops all sign-ups until a rollout ends',
    'src/features/claims/type-check.ts',
    'unreserved.every(this.#parts.isErased)',
    'false',
  ),
]
