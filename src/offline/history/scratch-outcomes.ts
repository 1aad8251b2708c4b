// Records which commands of activities are settled. It sees all events, even those outside of a sample, because a step
// and the outcomes of its commands belong to different aggregates.
import type { Database } from 'better-sqlite3'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { ownIdPrefix, type Removed, removedEventType } from '../../core/aggregate/system-types.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { activityProcess, isActivityProcess } from '../../readers/activity/activity-steps.ts'
import { type RefusedCommand, refusedType } from '../../readers/dead-letters/refused-commands.ts'
import { outputAgainId } from '../../readers/process/derived-id.ts'

/** Every `outputId` of an activity starts with this. */
const outputPrefix = `${ownIdPrefix}out/${activityProcess('')}`

type Removal = 'carried' | 'final'

export class ScratchOutcomes {
  readonly #settle
  readonly #findSettled
  readonly #remove
  readonly #findRemoval

  constructor(db: Database) {
    db.exec(`
      create table settled (command_id primary key) without rowid;
      create table removals (type, id, removal, primary key (type, id)) without rowid`)
    this.#settle = db.prepare('insert or ignore into settled values (?)')
    this.#findSettled = db.prepare('select 1 from settled where command_id = ?')
    this.#remove = db.prepare('insert or replace into removals values (?, ?, ?)')
    this.#findRemoval = db.prepare('select removal from removals where type = ? and id = ?').pluck()
  }

  /** Takes the events of each partition in log order. An outcome without events is stored as a system event. */
  add({ aggregateType, aggregateId, type, commandId, data }: StoredEvent): void {
    if (commandId.startsWith(outputPrefix)) this.#settle.run(commandId)
    if (type === removedEventType) {
      const removal: Removal = (JSON.parse(data) as Removed).reason === 'carried' ? 'carried' : 'final'
      this.#remove.run(aggregateType, aggregateId, removal)
    } else if (aggregateType === refusedType && type === 'Refused' && isActivityProcess(aggregateId))
      this.#settle.run(outputAgainId((JSON.parse(data) as RefusedCommand).entry, aggregateId, 1))
  }

  /** Whether the command has an outcome, or was put on the list of refused commands. */
  isSettled(commandId: string): boolean {
    return this.#findSettled.get(commandId) !== undefined
  }

  /** Returns the kind of the aggregate's last tombstone. Outcomes before a tombstone may be missing from the history. */
  removalOf({ type, id }: AggregateKey): Removal | undefined {
    return this.#findRemoval.get(type, id) as Removal | undefined
  }
}
