// Records the keys of the events whose personal fields a query has read or parked. A read model is clean as long as it
// has recorded no destroyed key. Otherwise only a rebuild removes the person from it.
import type { Database, Statement } from 'better-sqlite3'
import type { EventEnvelope } from '../../../../core/events/event.ts'
import { lacksRest } from '../../../../core/events/personal-fields.ts'
import { hasTable } from './building-mark.ts'
import { readRecord, writeRecord } from './query-record.ts'

/**
 * Release 0.12.0 records no keys. It alone sets `messages` together with `positions`, so the trigger ends the record when
 * that release advances a checkpoint. The rows go too, because its verification would take them for stale rows of the query.
 */
export const readKeysTable = `create table if not exists glyn_keys (id text primary key) strict, without rowid;
  create trigger if not exists glyn_keys_ended after update of messages on glyn_inputs when new.positions > old.positions
  begin update glyn_query set hasAllKeys = null; delete from glyn_keys; end;`

/** Whether a read model has read one of some keys. `unrecorded` means that it has recorded none, but an earlier release may have read them. */
export type KeyUse = 'read' | 'unread' | 'unrecorded'

export class ReadKeys {
  readonly #db: Database
  readonly #insert: Statement<[string]>
  readonly #find: Statement<[string]>
  readonly #hasAllKeys: boolean
  /** The keys since the last commit. A rollback keeps them, because the query's code and SQLite's log have seen the values. */
  readonly #pending = new Set<string>()
  #olderEvents: 'none' | 'pending' | 'stored'

  constructor(db: Database) {
    this.#db = db
    this.#insert = db.prepare('insert or ignore into glyn_keys values (?)')
    this.#find = db.prepare('select 1 from glyn_keys where id = ?')
    const { hasAllKeys, hasOlderEvents } = readRecord(db)
    this.#hasAllKeys = hasAllKeys !== null
    this.#olderEvents = hasAllKeys === null || hasOlderEvents !== null ? 'stored' : 'none'
  }

  /** Whether it may have received events without `rest`, whose rows the query deletes itself on `glyn.Forgotten`. */
  get hasOlderEvents(): boolean {
    return this.#olderEvents !== 'none'
  }

  add(key: string): void {
    this.#pending.add(key)
  }

  addOlderEvent(): void {
    if (this.#olderEvents === 'none') this.#olderEvents = 'pending'
  }

  /** A parked entry is a copy of its events. */
  addParked(events: readonly EventEnvelope[]): void {
    for (const event of events) {
      if (lacksRest(event)) this.addOlderEvent()
      else if (event.key !== undefined && event.personal?.length) this.add(event.key)
    }
  }

  has(key: string): boolean {
    return this.#pending.has(key) || this.#find.get(key) !== undefined
  }

  /** Whether the next commit is going to record something new. */
  hasUnstored(): boolean {
    for (const key of this.#pending) {
      if (this.#find.get(key) === undefined) return true
      this.#pending.delete(key)
    }
    return this.#olderEvents === 'pending'
  }

  useOf(keys: readonly string[]): KeyUse {
    if (keys.some(key => this.has(key))) return 'read'
    return this.#hasAllKeys ? 'unread' : 'unrecorded'
  }

  /** Writes what was added into the open transaction, and calls `commit`. */
  commitWith(commit: () => void): void {
    // Some errors roll the transaction back, and `commit` then reports that.
    if (this.#db.inTransaction) {
      for (const key of this.#pending) this.#insert.run(key)
      if (this.#olderEvents === 'pending') writeRecord(this.#db, 'hasOlderEvents', 'true')
    }
    commit()
    if (this.#pending.size > 0) this.#pending.clear()
    if (this.#olderEvents === 'pending') this.#olderEvents = 'stored'
  }
}

/** Like {@link ReadKeys.useOf}, for a read model that no runner has open. */
export const readKeyUse = (db: Database, keys: readonly string[]): KeyUse =>
  hasTable(db, 'glyn_keys') ? new ReadKeys(db).useOf(keys) : 'unrecorded'
