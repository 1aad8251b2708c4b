// Merges keys and erasures into this node's key store, and notifies the parts that depend on them.
import type { KeyStore, KnownKeys, SubjectKey } from '../../store/key-store.ts'

export interface MergeKeysInit {
  readonly store: KeyStore
  /** Called with keys that this node has just destroyed, before it confirms that to any caller. */
  readonly onDestroyed: (keys: readonly SubjectKey[]) => void
  /** Called when more keys need a tombstone, including keys that arrived already destroyed. */
  readonly onTombstonesNeeded?: () => void
  /** Called with the keys that this node did not have before, once they are durable. */
  readonly onNewKeys?: (keys: readonly SubjectKey[]) => void
}

export async function mergeKeys(init: MergeKeysInit, known: KnownKeys): Promise<void> {
  const { store } = init
  const fresh = known.keys.filter(({ id }) => store.find(id) === undefined)
  const destroyed = await store.join(known)
  if (destroyed.length > 0) init.onDestroyed(destroyed)
  if (fresh.length > 0) init.onNewKeys?.(fresh)
  const isGone = ({ key, subject }: SubjectKey): boolean => key === null || store.isForgotten(subject)
  if (destroyed.length > 0 || fresh.some(isGone)) init.onTombstonesNeeded?.()
}
