// Wires together the parts that encrypt the data of subjects and erase it by destroying keys.

import type { FoundSubject } from '../../api/history/erasure-reports.ts'
import type { PendingErasures } from '../../cluster/cluster-state.ts'
import type { AggregateKey, CommandEnvelope } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { DestroyedKey } from '../../readers/query/query.ts'
import type { DerivedSubjects, WhyKept } from '../../store/derived-subjects.ts'
import { type CreateSubjectKey, createSubjectKey } from '../../store/event-cipher.ts'
import type { KeyStore, SubjectKey } from '../../store/key-store.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'
import { createDatabaseExchange, type ExternalKeys } from './database/database-exchange.ts'
import { createDerivedErasure, type DerivedErasure } from './derived-erasure.ts'
import { createDerivedSubjects } from './derived-subjects.ts'
import { withMark } from './early-keys.ts'
import { findSubject } from './find-subject.ts'
import { createForgetting, type Forgetting, resolveSubject } from './forgetting.ts'
import { type GatherKeysInit, gatherKeys } from './gather-keys.ts'
import { createKeyExchange, type KeyExchange, type KeyExchangeInit } from './key-exchange.ts'
import { createKeyGate, type KeyGate } from './key-gate.ts'
import {
  createLostKeySearch,
  type LostKeySearch,
  type LostKeySearchInit,
  lostReference,
} from './lost-keys.ts'
import type { MemberMethodNeeds } from './member-methods.ts'
import { createRecoveryGate, type RecoveryGate } from './recovery-gate.ts'
import { createSubjectKeys } from './subject-keys.ts'
import { createTombstones } from './tombstones.ts'

export interface ErasureInit extends MemberMethodNeeds {
  readonly self: string
  readonly scope: string
  readonly store: KeyStore
  /** Undefined if the members' disks make the keys durable. */
  readonly externalKeys?: ExternalKeys | undefined
  /** Generates encryption keys. The default uses `node:crypto`. */
  readonly createSubjectKey?: CreateSubjectKey | undefined
  readonly clock: Clock
  readonly log: Log
  readonly isConnected: (peerId: string) => boolean
  /** Returns the peer ids of a partition's voters. */
  readonly votersOf: (partition: number) => readonly string[]
  readonly voterSets: GatherKeysInit['voterSets']
  readonly partitionOf: (aggregate: AggregateKey) => number
  /** Resolves once `partitionOf` is right for this type, or returns undefined if it is already. */
  readonly whenLocated: (type: string) => Promise<void> | undefined
  readonly leads: (partition: number) => boolean
  /** Executes a command on this node, which must lead the partition. */
  readonly execute: (partition: number, command: CommandEnvelope) => Promise<unknown>
  /** Called when keys of these aggregates have been destroyed. */
  readonly onForgotten: (aggregates: readonly AggregateKey[]) => void
  /** Whether any aggregate type on this node has a `subject`. */
  readonly hasSubjects: boolean
  readonly partitions: LostKeySearchInit['partitions']
  readonly history: LostKeySearchInit['history']
  readonly pendingErasures: () => PendingErasures | null
  readonly level: () => number
  readonly whyKept: WhyKept
  /** See `NodeTuning`. */
  readonly writesEarlyEvents?: boolean | undefined
}

export interface Erasure extends Forgetting, Pick<KeyExchange, 'problem' | 'exposure' | 'remainingCopies'> {
  readonly lostKeys: LostKeySearch
  readonly cipher: SubjectCipher
  readonly derived: DerivedSubjects
  readonly eraseDerived: DerivedErasure['eraseDerived']
  /** Returns a list that only grows, and does so before the listeners of `onForgotten` are called. */
  destroyedKeys(): readonly DestroyedKey[]
  readonly gate: KeyGate
  readonly recoveryGate: RecoveryGate
  /** Merges keys and erasures from outside the cluster. They then spread to the other members. */
  readonly join: KeyExchange['join']
  /** Whether every other member has had the same keys and erasures as this node since that time. If not, comparisons are scheduled. */
  haveAllAgreedSince(sinceMs: number): boolean
  /** Calls the listener whenever keys are destroyed. Data decrypted with them must no longer be shown. */
  onForgotten(listener: () => void): void
  /** Calls the listener with the keys that this node has generated or received. */
  onNewKeys(listener: (keys: readonly SubjectKey[]) => void): void
  /** See {@link gatherKeys}. */
  gatherKeys(signal: AbortSignal): Promise<void>
  /** Collects the keys of the other members first. */
  findSubject(subject: string, signal: AbortSignal): Promise<FoundSubject>
  /** Resolves once this node knows the erasures that it missed while it was down, or after a timeout. */
  whenReady(): Promise<void>
  /** Loads the keys and erasures from the key database, if there is one. Throws if that cannot be read. */
  loadAll(): Promise<unknown>
  roleChanged(partition: number, role: { readonly isLeader: boolean; readonly canServe: boolean }): void
  start(): void
  stop(): void
}

export function createErasure(init: ErasureInit): Erasure {
  const { self, scope, store, clock } = init
  const tombstones = createTombstones({ ...init, eraseLinked: links => derivedErasure.eraseLinked(links) })
  const listeners: (() => void)[] = []
  const newKeyListeners: ((keys: readonly SubjectKey[]) => void)[] = []
  const lost = lostReference(scope)
  const toDestroyed = ({ id, subject }: SubjectKey): DestroyedKey => ({ id, isLost: subject === lost })
  let destroyed: DestroyedKey[] | undefined
  function noteDestroyed(keys: readonly SubjectKey[]): void {
    for (const key of keys) destroyed?.push(toDestroyed(key))
    for (const listener of listeners) listener()
  }
  const exchangeInit: KeyExchangeInit = {
    ...init,
    onDestroyed(keys) {
      init.onForgotten(keys.map(({ aggregate }) => aggregate))
      noteDestroyed(keys)
    },
    onTombstonesNeeded: tombstones.wake,
    onNewKeys(keys) {
      // A read model may have recorded a key that this node has lost since, and that now arrives destroyed.
      const gone = keys.filter(({ key }) => key === null)
      if (gone.length > 0) noteDestroyed(gone)
      for (const listener of newKeyListeners) listener(keys)
    },
  }
  const exchange =
    init.externalKeys === undefined
      ? createKeyExchange(exchangeInit)
      : createDatabaseExchange(exchangeInit, init.externalKeys)
  const isUsed = (): boolean => init.hasSubjects || !store.isEmpty()
  const gate = createKeyGate({ self, exchange, clock, isUsed })
  const forgetting = createForgetting({ ...init, exchange, tombstones })
  const recoveryGate = createRecoveryGate({ scope, clock, pendingErasures: init.pendingErasures })
  const createKey: CreateSubjectKey = (subject, aggregate) => {
    const key = (init.createSubjectKey ?? createSubjectKey)(subject, aggregate)
    return init.writesEarlyEvents === true ? key : withMark(key)
  }
  const cipher = createSubjectKeys({ scope, store, exchange, recoveryGate, clock, createKey })
  const derived = createDerivedSubjects({ scope, store, exchange, cipher, createKey, level: init.level })
  const derivedErasure = createDerivedErasure({ ...init, exchange, derived })
  return {
    ...forgetting,
    cipher,
    derived,
    eraseDerived: derivedErasure.eraseDerived,
    recoveryGate,
    join: exchange.join,
    problem: exchange.problem,
    exposure: exchange.exposure,
    remainingCopies: exchange.remainingCopies,
    haveAllAgreedSince: sinceMs =>
      init.listMembers().filter(({ peerId }) => peerId !== self && !exchange.hasAgreedSince(peerId, sinceMs))
        .length === 0,
    destroyedKeys() {
      destroyed ??= store.destroyed().map(toDestroyed)
      return destroyed
    },
    gate,
    onForgotten: listener => void listeners.push(listener),
    onNewKeys: listener => void newKeyListeners.push(listener),
    gatherKeys: signal => gatherKeys({ ...init, exchange }, signal),
    async findSubject(subject, signal) {
      await gatherKeys({ ...init, exchange }, signal)
      await recoveryGate.pass()
      return findSubject(store, resolveSubject(store, scope, subject))
    },
    lostKeys: createLostKeySearch({ ...init, exchange }),
    whenReady: () => exchange.whenReady(),
    loadAll: exchange.loadAll,
    roleChanged(partition, { isLeader, canServe }) {
      gate.roleChanged(partition, isLeader)
      if (isLeader && canServe && !store.isEmpty()) tombstones.wake()
    },
    start() {
      exchange.start()
    },
    stop() {
      exchange.stop()
      tombstones.stop()
    },
  }
}
