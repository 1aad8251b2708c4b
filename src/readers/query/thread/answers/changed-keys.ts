// Records which of a query's `watchKeys` its changes have touched, so that live queries can skip the other watches.
import { randomUUID } from 'node:crypto'
import { systemPrefix } from '../../../../core/aggregate/system-types.ts'
import type { EventEnvelope } from '../../../../core/events/event.ts'
import { locatedMessage } from '../../../../core/failures/located-message.ts'
import type { QueryDatabase, WatchKeys } from '../../query.ts'

type Model = { readonly db: QueryDatabase; readOnly(read: () => unknown): unknown }
/** A position in one log of keys. It means nothing in another log, such as that of another version or node. */
export type KeyCursor = readonly [log: string, count: number]

/** A read leaves this many keys for other readers. At twice as many, nobody is reading, and the log ends. */
const keptKeysMax = 5000
const keyCharactersMax = 100

/** Values that SQLite may treat as equal, such as 7 and '07', get one key. A needless match only costs a run. */
export function toKey(value: unknown): string | undefined {
  if (!['string', 'number', 'bigint'].includes(typeof value)) return undefined
  return `${Number.isNaN(Number(value)) ? value : Number(value)}`.slice(0, keyCharactersMax).toLowerCase()
}

export class ChangedKeys {
  /** Receives a mistake in `ofEvent` or a question. The text names no key, which may be personal data. */
  report: (part: string, text: string) => void = () => {}
  /** Undefined until a watch reads it, so that builds and unwatched queries compute no keys. */
  #log: { readonly id: string; readonly keys: string[]; dropped: number } | undefined

  /** `keys` is null if any key may have changed since the cursor. */
  read([id, count]: KeyCursor = ['', 0]): { readonly keys: string[] | null; readonly cursor: KeyCursor } {
    this.#log ??= { id: randomUUID(), keys: [], dropped: 0 }
    const log = this.#log
    const keys = log.id === id && count >= log.dropped ? log.keys.slice(count - log.dropped) : null
    log.dropped += log.keys.splice(0, log.keys.length - keptKeysMax).length
    return { keys, cursor: [log.id, log.dropped + log.keys.length] }
  }

  /** Records a change without a key. */
  touchAll(): void {
    this.#log = undefined
  }

  /** Records the keys of the events both before and after `handle`, because a row may move to another key. */
  around(model: Model, declared: WatchKeys, events: readonly EventEnvelope[], handle: () => unknown) {
    if (events.some(({ type }) => type.startsWith(systemPrefix))) this.touchAll()
    const log = this.#log
    if (log === undefined) return handle()
    /** Returns false if the event has no key. An empty list says that it affects no keyed answer. */
    const record = (event: EventEnvelope): boolean => {
      const values = [model.readOnly(() => declared.ofEvent(event, { db: model.db }))].flat()
      const known = values.filter(value => value !== undefined && value !== null)
      for (const value of known) {
        const key = toKey(value)
        if (key === undefined) throw new Error(`a key must be a string or a number, not: ${typeof value}`)
        log.keys.push(key)
      }
      return known.length > 0 || values.length === 0
    }
    const recordAll = (): readonly boolean[] => {
      try {
        return events.map(record)
      } catch (error) {
        // If SQLite has rolled back, the batch must fail.
        if (!model.db.inTransaction) throw error
        this.touchAll()
        this.report('', `watchKeys.ofEvent failed, so all watches were rerun: ${locatedMessage(error)}`)
        return []
      }
    }
    const [before, result, after] = [recordAll(), handle(), recordAll()]
    if (log.keys.length > 2 * keptKeysMax || after.some((has, at) => !has && !before[at])) this.touchAll()
    return result
  }
}
