// Records in a read model that it must be rebuilt, and why. A reason is written in the transaction that causes it, so no
// crash loses one. The new read model starts without any. `host/due-rebuilds.ts` carries the rebuild out.
import type { Database } from 'better-sqlite3'
import type { DestroyedKey, DueRebuild } from '../../query.ts'
import type { QueryFingerprint } from '../../rebuild-rule.ts'
import { type InputCounts, readInputs } from './handled-inputs.ts'
import { readRecord, writeRecord } from './query-record.ts'

export type RebuildReason = DueRebuild['reasons'][number]

/** What the host needs to decide on a due rebuild. */
export interface RebuildFacts {
  readonly due: readonly RebuildReason[]
  /** Whether other code has created the read model. Undefined if an earlier release has. */
  readonly isCodeChanged: boolean | undefined
  readonly inputs: InputCounts
  /**
   * The number of deletions that it has passed while it was built beside another read model. A deletion waits for such a
   * build, so these are older, and their events are not in the rows. Undefined if an earlier release has created it.
   */
  readonly missedDeletions: number | undefined
  /** Whether it has read personal fields whose key was declared lost. */
  readonly holdsLostKeys: boolean
}

const creatorOf = ({ codeHash, contentHash, packages = '' }: QueryFingerprint): string =>
  `${codeHash ?? contentHash} ${packages}`

const reasonsIn = (due: string | null) => JSON.parse(due ?? '[]') as readonly RebuildReason[]

export function recordCreator(db: Database, code: QueryFingerprint): void {
  writeRecord(db, 'creator', creatorOf(code))
  writeRecord(db, 'missedDeletions', '0')
}

export class RebuildReasons {
  readonly #db: Database
  readonly #code: QueryFingerprint
  readonly #replacesAnother: boolean
  /** The erased keys whose personal fields the read model has read. */
  readonly erasedKeys = new Set<string>()
  #holdsLostKeys = false
  /** Whether the host needs the facts after each batch. Most queries never report any. */
  isReported: boolean

  /** The host compares a read model that `replacesAnother` with that one. */
  constructor(
    db: Database,
    code: QueryFingerprint,
    { replacesAnother }: { readonly replacesAnother: boolean },
  ) {
    this.#db = db
    this.#code = code
    this.#replacesAnother = replacesAnother
    this.isReported = replacesAnother || this.#read().length > 0
  }

  /** Runs in the caller's transaction. */
  set(reason: RebuildReason, isDue: boolean): void {
    const stored = this.#read()
    if (stored.includes(reason) === isDue) return
    const due = isDue ? [...stored, reason] : stored.filter(one => one !== reason)
    writeRecord(this.#db, 'due', JSON.stringify(due))
    this.isReported = true
  }

  /** Call this when a read model opens that is still being built. */
  noteBuild(nowMs: number): void {
    if (readRecord(this.#db).createdMs === null) writeRecord(this.#db, 'createdMs', String(nowMs))
  }

  /**
   * Runs in the caller's transaction. A build also passes the deletions from before its start, whose events it never
   * received. They must not count, or every rebuild would cause another.
   */
  noteDeletion(timeMs: number, { isBuilding }: { readonly isBuilding: boolean }): void {
    if (!isBuilding || timeMs > Number(readRecord(this.#db).createdMs)) this.set('deletion', true)
  }

  /** Like `noteDeletion`, for a query that decides itself which rows stay. */
  noteHandledDeletion({ isBuilding }: { readonly isBuilding: boolean }): void {
    if (isBuilding && this.#replacesAnother)
      this.#db.prepare('update glyn_query set missedDeletions = missedDeletions + 1').run()
  }

  /** The read model has recorded a destroyed key. That is found again at each opening, so it is not stored. */
  holdKey({ id, isLost }: DestroyedKey): void {
    if (isLost) this.#holdsLostKeys = true
    else this.erasedKeys.add(id)
    this.isReported ||= !isLost
  }

  facts(): RebuildFacts {
    const { creator, due, missedDeletions } = readRecord(this.#db)
    const isCodeChanged = creator === null ? undefined : creator !== creatorOf(this.#code)
    return {
      due: this.erasedKeys.size > 0 ? [...reasonsIn(due), 'erasure'] : reasonsIn(due),
      isCodeChanged,
      inputs: readInputs(this.#db),
      missedDeletions: missedDeletions === null ? undefined : Number(missedDeletions),
      holdsLostKeys: this.#holdsLostKeys,
    }
  }

  #read(): readonly RebuildReason[] {
    return reasonsIn(readRecord(this.#db).due)
  }
}
