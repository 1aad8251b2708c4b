// Planted bugs in activities: in recording a result, in giving up, and in the checkpoint.
import type { Change, PlantedBug } from './planted-bugs.ts'

const bug = (name: string, what: string, seedsMax: number, ...changes: Change[]): PlantedBug => ({
  name: `activity-${name}`,
  what,
  seedsMax,
  inWorld: 'activities',
  changes,
})

const changeIn =
  (file: string) =>
  (find: string, replace: string): Change => ({ file: `src/readers/${file}`, find, replace })
const inPerform = changeIn('activity/perform-activity.ts')
const inCursor = changeIn('reactions/concurrent/concurrent-cursor.ts')
const inTable = changeIn('reactions/concurrent/lane-table.ts')

export const activityBugs: readonly PlantedBug[] = [
  bug(
    'two-results',
    'each call records its result under an id of its own',
    20,
    inPerform(
      'await this.#steps.record(this.#idOf(this.#page), step, metadata)',
      'await this.#steps.record(this.#idOf(this.#page) + beganMs, step, metadata)',
    ),
  ),
  bug(
    'loser-sends',
    'a call whose result lost against another one sends its own commands',
    60,
    inPerform(
      'listLateResult(this.#sending, late))\n    }\n    return winner',
      'listLateResult(this.#sending, late))\n      return winner\n    }\n    return { ...winner, ...step }',
    ),
  ),
  bug(
    'no-lookup',
    'a new leader calls without looking for a recorded result',
    20,
    inPerform('await orPostponed(this.#steps.find(this.#idOf(page)))', 'undefined'),
  ),
  bug(
    'call-after-deadline',
    'giveUpAfter is checked only before a call waits for its slot',
    20,
    inPerform('turn.enter(gate, this.#deadlineMs)', 'turn.enter(gate)'),
    inPerform(', notAfterMs: this.#deadlineMs', ''),
  ),
  bug(
    'gives-up-early',
    'an activity gives up while a call may still be running elsewhere',
    20,
    inPerform('return this.#deadlineMs + this.#settings.timeoutMs', 'return this.#deadlineMs'),
  ),
  bug(
    'giving-up-does-not-compete',
    'giving up is recorded under another id than the result',
    40,
    inPerform(
      'record(this.#idOf(this.#page), step, metadataOf(this.#event))',
      "record(this.#idOf(this.#page) + '/gave-up', step, metadataOf(this.#event))",
    ),
  ),
  bug(
    'late-result-discarded',
    'a result that lost against giving up is discarded',
    60,
    inPerform('if (winner.gaveUp !== undefined || winner.sequence === 0) {', 'if (winner.sequence === 0) {'),
  ),
  bug(
    'checkpoint-passes-call',
    'the checkpoint passes an event whose call is still running',
    20,
    inTable(
      'window.open(row, tenantOf(row.aggregateId))\n',
      'window.open(row, tenantOf(row.aggregateId))\n    this.#parts.window.close(row)\n',
    ),
  ),
  bug(
    'checkpoint-passes-commands',
    'an event counts as handled before the commands of its result have outcomes',
    20,
    inPerform(
      'if (next === undefined) await this.#send(step)',
      'if (next === undefined) this.#send(step).catch(() => {})',
    ),
  ),
  bug(
    'deferred-event-lost',
    'a new leader ignores the waiting retries that the checkpoint has passed',
    60,
    inCursor(
      'for (const entry of entries) {',
      "for (const entry of entries.filter(({ state }) => state !== 'retrying')) {",
    ),
  ),
  bug(
    'runs-after-restore',
    'a restored cluster does not pause its activities',
    30,
    changeIn('reactions/partition/partition-cursors.ts')(' || environment.areCallsPaused?.()', ''),
  ),
]
