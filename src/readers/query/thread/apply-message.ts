// Passes one message to `onMessage` in its own transaction. Messages have no checkpoint. Recent message ids are stored
// for deduplication, because peers resend the last few seconds of messages to a node that restarts.
import type { Database, Statement } from 'better-sqlite3'
import type { QueryMessage } from '../../../core/events/query-message.ts'
import type { AnyQuery } from '../define-query.ts'
import type { ReadModel } from './read-model/read-model.ts'

/** The number of message ids to keep. It is far more than arrive in the ten seconds for which gossip repeats them. */
const rememberedMax = 10_000

export type AppliedMessage = 'handled' | 'repeated' | { readonly error: unknown }

/** Returns the plugin's error instead of throwing it. The plugin's writes are then rolled back. */
export function applyMessage(
  { definition, model }: { readonly definition: AnyQuery; readonly model: ReadModel },
  message: QueryMessage,
): AppliedMessage {
  const { db, own, transaction } = model
  const key = `${message.publisher}/${message.id}`
  try {
    const { remember, forget } = dedupStatementsOf(own)
    transaction.begin()
    const { changes, lastInsertRowid } = remember.run(key)
    if (changes === 0) {
      transaction.rollback()
      return 'repeated'
    }
    forget.run(Number(lastInsertRowid) - rememberedMax)
    model.changedKeys.touchAll()
    const result = model.inputs.recordMessage(() =>
      model.withinTransaction(() => definition.onMessage?.(message, { db })),
    )
    if (typeof result === 'object' && result !== null && 'then' in result) {
      throw new Error('onMessage returned a promise; it must be synchronous')
    }
    if (!db.inTransaction) throw new Error('onMessage ended the transaction; it must not commit or roll back')
    transaction.commit()
    return 'handled'
  } catch (error) {
    transaction.rollback()
    return { error: rememberFailed(own, key) ?? error }
  }
}

/** Records a failed message so that it is not redelivered. Returns the database error if that fails too. */
function rememberFailed(db: Database, key: string): unknown {
  try {
    dedupStatements.get(db)?.remember.run(key)
    return undefined
  } catch (error) {
    return error
  }
}

interface DedupStatements {
  readonly remember: Statement<[string]>
  readonly forget: Statement<[number]>
}

const dedupStatements = new WeakMap<Database, DedupStatements>()

/** Creates the table on the first message, outside that message's transaction, so that it survives a rollback. */
function dedupStatementsOf(db: Database): DedupStatements {
  const known = dedupStatements.get(db)
  if (known !== undefined) return known
  db.exec(`
    create table if not exists glyn_message
      (place integer primary key autoincrement, message text not null unique) strict;
  `)
  const statements = {
    remember: db.prepare<[string]>('insert or ignore into glyn_message (message) values (?)'),
    forget: db.prepare<[number]>('delete from glyn_message where place <= ?'),
  }
  dedupStatements.set(db, statements)
  return statements
}
