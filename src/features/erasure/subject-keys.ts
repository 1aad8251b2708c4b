// The cipher of a node. It finds or creates a subject's key, and blocks proposals until that key is durable.

import { aggregateNameOfRow } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { formatErased, isLikeSealed, openErased, parseSealed } from '../../core/events/sealed-data.ts'
import {
  type CreateSubjectKey,
  createSubjectKey,
  openRow,
  openState,
  referenceOf,
  sealRecord,
  sealState,
  sign,
} from '../../store/event-cipher.ts'
import type { KeyStore, SubjectKey } from '../../store/key-store.ts'
import type { NamedKey, SubjectCipher } from '../../store/subject-cipher.ts'
import { pause } from '../../time/waiting.ts'
import type { KeyExchange } from './key-exchange.ts'
import type { RecoveryGate } from './recovery-gate.ts'

/** The minimum interval between requests for a key that no member has. */
const fetchRetryMs = 250

export function createSubjectKeys(init: {
  readonly scope: string
  readonly store: KeyStore
  readonly exchange: KeyExchange
  readonly recoveryGate: Pick<RecoveryGate, 'isClosed' | 'withholds' | 'pass'>
  readonly clock: Clock
  readonly createKey?: CreateSubjectKey | undefined
}): SubjectCipher {
  const { scope, store, exchange, recoveryGate, clock, createKey = createSubjectKey } = init
  /** The keys being created, by subject and aggregate, so that concurrent commands share one key. */
  const making = new Map<string, Promise<SubjectKey | undefined>>()
  const fetching = new Map<string, Promise<void>>()

  /** Hides the keys that a recovery may have brought back. Destroyed keys stay visible, because they decrypt nothing. */
  function findUsable(id: string): SubjectKey | undefined {
    const found = store.find(id)
    return found?.key != null && recoveryGate.withholds(found.subject) ? undefined : found
  }

  async function makeKey(subject: string, aggregate: AggregateKey): Promise<SubjectKey | undefined> {
    const key = createKey(subject, aggregate)
    await exchange.join({ keys: [key], forgotten: [] })
    // The key is missing if its subject was erased meanwhile.
    return store.keysFor(subject, aggregate).find(({ id }) => id === key.id)
  }

  function keyFor(subject: string, aggregate: AggregateKey): Promise<SubjectKey | undefined> {
    const [known] = store.keysFor(subject, aggregate)
    if (known !== undefined) return Promise.resolve(known)
    const name = JSON.stringify([subject, aggregate.type, aggregate.id])
    return making.getOrInsertComputed(name, () =>
      makeKey(subject, aggregate).finally(() => making.delete(name)),
    )
  }

  async function prepare(partition: number, aggregate: AggregateKey, subject: string): Promise<void> {
    const reference = referenceOf(scope, subject)
    if (recoveryGate.withholds(reference)) await recoveryGate.pass()
    if (store.isForgotten(reference)) return
    const key = await keyFor(reference, aggregate)
    if (key !== undefined) await exchange.makeDurable(key, partition)
  }

  function fetch(key: string): Promise<void> {
    return fetching.getOrInsertComputed(key, () => fetchNow(key).finally(() => fetching.delete(key)))
  }

  async function fetchNow(key: string): Promise<void> {
    await exchange.whenReady()
    if (store.find(key) === undefined) await exchange.fetch(key)
    // The key copy may also have a key that no survivor has.
    if (findUsable(key) === undefined) await recoveryGate.pass({ key })
    if (store.find(key) !== undefined) return
    await pause(clock, fetchRetryMs)
    const problem = exchange.problem()
    const text =
      problem === null
        ? `key ${key} is not on this node or on any member that answered. Start the members that are down. If the key is permanently lost, see glyn-node forget --lost-keys`
        : `key ${key} is not on this node, and cannot be loaded: ${problem}`
    throw new GlynError('KEY_UNAVAILABLE', text, { details: { key } })
  }

  function open(row: StoredEvent): StoredEvent {
    if (!isLikeSealed(row.data)) return row
    const id = parseSealed(row.data)?.keys[0]
    if (id === undefined) return openErased(row)
    // Nothing is decrypted until this node knows the erasures that it missed while it was down.
    if (exchange.isReady() && findUsable(id) !== undefined) return openRow(store, row)
    // The key is fetched in the background, for the caller's retry.
    fetch(id).catch(() => undefined)
    const name = `${aggregateNameOfRow(row)}/${row.sequence}`
    throw new GlynError('KEY_UNAVAILABLE', `event ${name}: its key ${id} is not on this node yet`, {
      details: { key: id },
    })
  }

  return {
    open,
    fetch,
    isDestroyed: id => store.find(id)?.key === null,
    isForgotten: subject => store.isForgotten(referenceOf(scope, subject)),
    isWithholding: recoveryGate.isClosed,
    seal(partition, record, subjects, restAt) {
      const keys: (SubjectKey | undefined)[] = []
      for (const subject of subjects) {
        if (subject === undefined) {
          keys.push(undefined)
          continue
        }
        const reference = referenceOf(scope, subject)
        if (store.isForgotten(reference)) throw forgotten(record.aggregate)
        if (recoveryGate.withholds(reference)) return undefined
        const key = store
          .keysFor(reference, record.aggregate)
          .find(({ id }) => exchange.isDurable(id, partition))
        if (key === undefined) return undefined
        keys.push(key)
      }
      return { record: sealRecord(record, keys, restAt), keys: keys.map(key => key?.id) }
    },
    sealWith(record, named) {
      const keys = named.map(one => one && findUsable(one.key))
      if (!exchange.isReady() || named.some((one, at) => one !== undefined && keys[at] === undefined))
        return undefined
      const events = record.events.map((event, at) => {
        const erased = keys[at]?.key === null && named[at]
        return erased ? { ...event, data: formatErased(erased) } : event
      })
      const live = keys.map(key => (key?.key === null ? undefined : key))
      const sealed = sealRecord({ ...record, events }, live, (_, sequence) => {
        const { rest, personal } = named[sequence - record.firstSequence] as NamedKey
        return { rest, personal }
      })
      return { record: sealed, keys: named.map(one => one?.key) }
    },
    async prepare(partition, aggregate, subjects) {
      await Promise.all(subjects.map(subject => prepare(partition, aggregate, subject)))
    },
    sign: (text, keys) => sign(store, text, keys),
    sealState: (state, place) => sealState(store, state, place),
    openState: (state, place) =>
      isLikeSealed(state) && !exchange.isReady() ? undefined : openState({ find: findUsable }, state, place),
  }
}

const forgotten = ({ type, id }: AggregateKey): GlynError =>
  new GlynError(
    'SUBJECT_FORGOTTEN',
    `${type} ${id}: the subject of its events was forgotten, so no more events can be stored for it. Give a returning person a new subject, and none to an event without personal data`,
  )
