// Makes the encrypted events of a scratch history readable, and reports those that stay unreadable.
import { isGlynError } from '../../core/errors.ts'
import { type FindKeyCopy, loadKeyCopy, type ObjectStore } from '../../features/archive/index.ts'
import { toStoredEvent } from '../../store/event-envelope.ts'
import type { KeyReader } from '../../store/key-store.ts'
import { createMemoryKeyStore } from '../../store/memory/memory-key-store.ts'
import { hasKeyFiles } from '../../store/sqlite/keys/key-files.ts'
import { openSqliteKeyReader } from '../../store/sqlite/keys/sqlite-key-reader.ts'
import { finding, plural, type ReleaseFinding, wholeHistory } from '../check/finding.ts'
import type { HistoryFacts } from './read-history.ts'
import type { ScratchHistory } from './scratch-history.ts'

/** Opens the keys of a cluster. Returns null if there are none. */
export type OpenKeys = (
  cluster: HistoryFacts['cluster'],
  signal: AbortSignal,
) => Promise<(KeyReader & { close(): unknown }) | null>

export const keysOfDirectory =
  (directory: string): OpenKeys =>
  async () =>
    hasKeyFiles(directory) ? openSqliteKeyReader(directory) : null

export const keysOfCopy =
  (source: ObjectStore | FindKeyCopy): OpenKeys =>
  async (cluster, signal) => {
    const location = typeof source === 'function' ? await source(cluster, signal) : source
    if (location === undefined) return null
    const into = createMemoryKeyStore()
    await loadKeyCopy(location, { cluster: cluster.clusterId, into, signal })
    return into
  }

/** A node waits indefinitely for a key that no member has. */
const silenceMsMax = 60_000

/** Without keys, a running node is asked for the decrypted events, as `export` does. */
export async function decryptHistory(
  history: ScratchHistory,
  {
    keys,
    facts,
    signal,
  }: { readonly keys: KeyReader | null; readonly facts: HistoryFacts; readonly signal: AbortSignal },
): Promise<readonly ReleaseFinding[]> {
  const types = history.encryptedTypes()
  let reason = keys === null ? 'their keys were not found' : 'the keys do not decrypt them'
  if (keys === null && facts.decrypted !== undefined && types.length > 0) {
    const replace = history.replacer()
    const silence = new AbortController()
    const timer = setTimeout(() => silence.abort(), silenceMsMax)
    reason = 'the node did not deliver them'
    try {
      for await (const event of facts.decrypted(types, AbortSignal.any([signal, silence.signal]))) {
        timer.refresh()
        if (event.key !== undefined) replace(toStoredEvent(event, 0))
      }
    } catch (error) {
      if (isGlynError(error)) reason = `${reason}: ${error.message}`
      else if (!silence.signal.aborted) throw error
    } finally {
      clearTimeout(timer)
    }
    signal.throwIfAborted()
  }
  const unreadable = history.useKeys(keys)
  if (unreadable === 0) return []
  const text = `the events of ${plural(unreadable, 'aggregate')} from the first encrypted one on, because ${reason}`
  return [finding('skipped', 'history', wholeHistory, text, 'Name the key copy of this cluster with --keys.')]
}
