// The result of an activity may derive from several people. If it were encrypted with their keys, erasing one person would
// lose the commands for all. It is therefore encrypted for a random *derived subject*. Each person gets a *link*: a key that
// encrypts nothing, and names the derived subject as its aggregate. Links are replicated, copied and destroyed like all keys.
// A destroyed link makes the derived subject due for erasure, which `derived-erasure.ts` carries out.
import { LRUCache } from 'lru-cache'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { processPrefix, systemPrefix } from '../../core/aggregate/system-types.ts'
import { invariant } from '../../core/assert.ts'
import { GlynError } from '../../core/errors.ts'
import type { DerivedRecord, DerivedRecordInit, DerivedSubjects } from '../../store/derived-subjects.ts'
import { type CreateSubjectKey, referenceOf } from '../../store/event-cipher.ts'
import type { KeyStore, SubjectKey } from '../../store/key-store.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'
import type { KeyExchange } from './key-exchange.ts'

/** Release 0.13.0 would destroy a link, and never erase its derived subject. */
export const levelForDerivedSubjects = 14

const linkType = `${systemPrefix}derived`
/** The number of holders whose next record reuses their subject, and with it their links. */
const holdersMax = 50_000

/** The `aggregate.id` of a link is the reference of its derived subject. */
export const isLink = ({ aggregate }: SubjectKey): boolean => aggregate.type === linkType

/** The `aggregate` of a derived subject's key is its holder. */
export const isDerivedKey = ({ aggregate }: SubjectKey): boolean => aggregate.type.startsWith(processPrefix)

export interface LocalDerivedSubjects extends DerivedSubjects {
  /** Gives the holder's later records another subject. Returns false while a record of this one is open on this node. */
  retire(subject: string, holder: AggregateKey): boolean
}

export function createDerivedSubjects(init: {
  readonly scope: string
  readonly store: KeyStore
  readonly exchange: Pick<KeyExchange, 'join' | 'makeDurable'>
  readonly cipher: Pick<SubjectCipher, 'fetch' | 'isDestroyed'>
  readonly createKey: CreateSubjectKey
  readonly level: () => number
}): LocalDerivedSubjects {
  const { scope, store, exchange, cipher, createKey } = init
  /** By the name of the holder. With `max`, the cache would preallocate all slots. */
  const current = new LRUCache<string, string>({ maxSize: holdersMax, sizeCalculation: () => 1 })
  /** The number of open records, by subject. */
  const openRecords = new Map<string, number>()

  function currentSubject(holder: AggregateKey): string {
    const name = aggregateName(holder)
    const known = current.get(name)
    if (known !== undefined && !store.isForgotten(known)) return known
    // The id of a new key is the source of randomness that a simulation controls.
    const subject = referenceOf(scope, `${linkType}/${createKey('', holder).id}`)
    current.set(name, subject)
    return subject
  }

  async function ownersOf(keys: readonly string[]): Promise<readonly string[]> {
    await Promise.all(keys.filter(id => store.find(id) === undefined).map(cipher.fetch))
    const owners = keys.map(id => {
      const found = store.find(id)
      invariant(found !== undefined, 'a fetched key stays in the store')
      return found.subject
    })
    return [...new Set(owners)]
  }

  /** Finds or creates a key of each subject for the aggregate. That of a forgotten subject is stored as destroyed. */
  async function durableKeys(subjects: readonly string[], aggregate: AggregateKey, partition: number) {
    const keys = subjects.map(one => store.keysFor(one, aggregate)[0] ?? createKey(one, aggregate))
    const fresh = keys.filter(({ id }) => store.find(id) === undefined)
    if (fresh.length > 0) await exchange.join({ keys: fresh, forgotten: [] })
    await Promise.all(keys.map(key => exchange.makeDurable(key, partition)))
    return keys.map(({ id }) => id)
  }

  function open({ holder, partition, key: earlierKey, fallbackKey }: DerivedRecordInit): DerivedRecord {
    let key = earlierKey
    let subject: string | undefined
    let creating: Promise<readonly string[]> | undefined
    let isClosed = false

    async function link(keys: readonly string[]): Promise<boolean> {
      if (keys.length === 0 || init.level() < levelForDerivedSubjects) return true
      const people = await ownersOf(keys.filter(id => id !== earlierKey))
      if (people.some(person => store.isForgotten(person))) return false
      const fallback = await ownersOf(fallbackKey === undefined ? [] : [fallbackKey])
      // A call that has timed out may still load, but nothing of it is stored.
      if (isClosed || (key === undefined && people.every(person => fallback.includes(person)))) return true
      await linkPeople([...new Set([...people, ...fallback])])
      return !people.some(person => store.isForgotten(person))
    }

    /** Returns the ids of the links. */
    async function linkPeople(people: readonly string[]): Promise<readonly string[]> {
      const [earlier] = await ownersOf(earlierKey === undefined ? [] : [earlierKey])
      if (isClosed) return []
      if (subject === undefined) {
        subject = earlier ?? currentSubject(holder)
        openRecords.set(subject, (openRecords.get(subject) ?? 0) + 1)
      }
      // Whoever has a link must be able to find the holder, so the subject's own key comes first.
      creating ??= durableKeys([subject], holder, partition).finally(() => {
        creating = undefined
      })
      const [ownKey] = await creating
      const links = await durableKeys(people, { type: linkType, id: subject }, partition)
      if (store.isForgotten(subject))
        throw new GlynError('UNAVAILABLE', `the data of ${aggregateName(holder)} was erased meanwhile`)
      key ??= ownKey
      return links
    }

    return {
      get key() {
        return key
      },
      link,
      linkSubject: name => linkPeople([referenceOf(scope, name)]),
      [Symbol.dispose]() {
        if (!isClosed && subject !== undefined) {
          const others = (openRecords.get(subject) ?? 1) - 1
          if (others === 0) openRecords.delete(subject)
          else openRecords.set(subject, others)
        }
        isClosed = true
      },
    }
  }

  return {
    open,
    fetch: cipher.fetch,
    isDestroyed: cipher.isDestroyed,
    retire(subject, holder) {
      if (current.peek(aggregateName(holder)) === subject) current.delete(aggregateName(holder))
      return !openRecords.has(subject)
    },
  }
}
