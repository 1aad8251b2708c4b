// Everything a node needs to keep the data of subjects encrypted, and to forget them. Introduces the parts to each other.
import type { Clock } from '../core/clock.ts'
import type { AggregateKey, CommandEnvelope } from '../core/command.ts'
import type { Log } from '../core/log.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { CreateSubjectKey } from '../store/event-cipher.ts'
import type { KeyStore, SubjectKey } from '../store/key-store.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'
import { createForgetting, type Forgetting } from './forgetting.ts'
import { type GatherKeysInit, gatherKeys } from './gather-keys.ts'
import { createKeyExchange } from './key-exchange.ts'
import { createKeyGate, type KeyGate } from './key-gate.ts'
import { createLostKeySearch, type LostKeySearch, type LostKeySearchInit } from './lost-keys.ts'
import { createSubjectKeys } from './subject-keys.ts'
import { createTombstones } from './tombstones.ts'

export interface ErasureInit {
  readonly self: string
  readonly scope: string
  readonly store: KeyStore
  /** Generates encryption keys. The default uses `node:crypto`. */
  readonly createSubjectKey?: CreateSubjectKey | undefined
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  /** Those that are removed are none. */
  readonly members: () => readonly { readonly peerId: string; readonly name: string }[]
  readonly isConnected: (peerId: string) => boolean
  /** Peer ids. */
  readonly votersOf: (partition: number) => readonly string[]
  readonly voterSets: GatherKeysInit['voterSets']
  readonly partitionOf: (aggregate: AggregateKey) => number
  readonly leads: (partition: number) => boolean
  /** On this node, which leads the partition. */
  readonly execute: (partition: number, command: CommandEnvelope) => Promise<unknown>
  /** Keys of these aggregates are destroyed. */
  readonly onForgotten: (aggregates: readonly AggregateKey[]) => void
  /** An aggregate of this node has a `subject`. */
  readonly hasSubjects: boolean
  readonly partitions: LostKeySearchInit['partitions']
  readonly history: LostKeySearchInit['history']
}

export interface Erasure extends Forgetting {
  readonly lostKeys: LostKeySearch
  readonly cipher: SubjectCipher
  /** Those that a subject has, or had, keys for, by the reference that stands for it. */
  aggregatesOf(reference: string): readonly AggregateKey[]
  readonly gate: KeyGate
  /** Calls the listener whenever keys were destroyed: nothing that was opened with them may be shown any more. */
  onForgotten(listener: () => void): void
  /** Calls the listener with the keys that this node has generated or received. */
  onNewKeys(listener: (keys: readonly SubjectKey[]) => void): void
  /** See {@link gatherKeys}. */
  gatherKeys(signal: AbortSignal): Promise<void>
  /** Resolves when what was forgotten while this node was away is known, after some seconds at most. */
  whenReady(): Promise<void>
  roleChanged(partition: number, role: { readonly isLeader: boolean; readonly canServe: boolean }): void
  start(): void
  stop(): void
}

export function createErasure(init: ErasureInit): Erasure {
  const { self, scope, store, rpc, clock, members } = init
  const tombstones = createTombstones(init)
  const listeners: (() => void)[] = []
  const newKeyListeners: ((keys: readonly SubjectKey[]) => void)[] = []
  const exchange = createKeyExchange({
    ...init,
    members: () => members().map(({ peerId }) => peerId),
    onDestroyed(keys) {
      init.onForgotten(keys.map(({ aggregate }) => aggregate))
      for (const listener of listeners) listener()
    },
    onUntold: tombstones.wake,
    onNewKeys(keys) {
      for (const listener of newKeyListeners) listener(keys)
    },
  })
  const isUsed = (): boolean => init.hasSubjects || !store.isEmpty()
  const gate = createKeyGate({ self, exchange, clock, isUsed })
  const forgetting = createForgetting({ self, scope, store, exchange, tombstones, rpc, clock, members })
  return {
    ...forgetting,
    cipher: createSubjectKeys({ scope, store, exchange, clock, createKey: init.createSubjectKey }),
    aggregatesOf: reference => store.keysOf(reference).map(({ aggregate }) => aggregate),
    gate,
    onForgotten: listener => void listeners.push(listener),
    onNewKeys: listener => void newKeyListeners.push(listener),
    gatherKeys: signal => gatherKeys({ ...init, exchange }, signal),
    lostKeys: createLostKeySearch({ ...init, exchange }),
    whenReady: () => exchange.whenReady(),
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
