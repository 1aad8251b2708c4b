// Finds the clusters whose key copies can still decrypt a subject that this cluster has forgotten since its restore.
// `forget` names them once, but an activity that calls it shows its report to nobody, so `status` must know them too.
import { type ClusterSettings, members } from '../../../cluster/cluster-state.ts'
import type { ControllerLog } from '../../../cluster/controller/controller-log.ts'
import { messageOf } from '../../../core/errors.ts'
import type { KnownKeys, SubjectKey } from '../../../store/key-store.ts'
import { repeat } from '../../../time/waiting.ts'
import type { ObjectStore } from '../locations/object-store.ts'
import { oneCallAtATime } from '../locations/one-call-at-a-time.ts'
import type { KeyFoldersNeeds } from './key-folders.ts'
import { listKeyCopies, loadKeyCopy } from './read-key-copy.ts'

const callMsMax = 60_000
const pollIntervalMs = 5000
/** The delay before known findings are checked again, or a failed search is repeated. */
const recheckMs = 60_000
/** A search reads whole key copies. After a further erasure, the next one waits this many times as long as it took. */
const restFactor = 50

export interface OldKeys {
  readonly location: string
  readonly cluster: string
}

export type OldKeysNeeds = Omit<KeyFoldersNeeds, 'controller'> & {
  readonly settings: Pick<ClusterSettings, 'keySource' | 'restoredFrom'>
  readonly controller: Pick<ControllerLog, 'isLeader'>
}

/** Searches the key location that `restore` has read, until `closed` is aborted. Returns a getter for the findings. */
export function watchOldKeys(needs: OldKeysNeeds): () => readonly OldKeys[] {
  const { clock, log, state, keys, closed: signal } = needs
  const { keySource, restoredFrom } = needs.settings
  let store: ObjectStore | undefined
  let found: readonly OldKeys[] = []
  /** The number of forgotten subjects at the last complete search. */
  let searchedCount = 0
  let last = { atMs: Number.NEGATIVE_INFINITY, restMs: 0 }

  /** Only the node that `restore` has made may be able to reach the location. */
  const isOwnJob = (): boolean =>
    members(state()).some(({ peerId }) => peerId === keySource?.peerId)
      ? keySource?.peerId === needs.members.self
      : needs.controller.isLeader()

  /** Keys have random ids, so an unrelated cluster never matches. A key that was declared lost has another subject here. */
  const isForgottenHere = ({ id, subject, key }: SubjectKey): boolean =>
    key !== null && keys.isForgotten(subject) && keys.find(id) !== undefined

  async function hasForgottenKeys(from: ObjectStore, cluster: string): Promise<boolean> {
    let hasSome = false
    const join = async (page: KnownKeys): Promise<void> => {
      hasSome ||= page.keys.some(isForgottenHere)
    }
    await loadKeyCopy(from, { cluster, into: { join }, signal })
    return hasSome
  }

  async function search(location: string): Promise<void> {
    const count = keys.countForgotten()
    if (store?.location !== location)
      store = oneCallAtATime(await needs.openObjectStore(location), { clock, msMax: callMsMax })
    const remaining: OldKeys[] = []
    for (const { cluster } of await listKeyCopies(store, signal)) {
      if (cluster === needs.settings.clusterId) continue
      const isKnown = found.some(one => one.cluster === cluster)
      if (isKnown || (count !== searchedCount && (await hasForgottenKeys(store, cluster))))
        remaining.push({ location, cluster })
    }
    found = remaining
    searchedCount = count
  }

  async function poll(): Promise<void> {
    // Earlier releases recorded no source, and most restored clusters write their own copy beside the old one.
    const location = keySource?.location ?? state().locations.keys
    if (location == null || !isOwnJob()) {
      found = []
      searchedCount = 0
      return
    }
    const hasNewErasures = keys.countForgotten() !== searchedCount
    if (!hasNewErasures && found.length === 0) return
    const startedMs = clock.now()
    if (startedMs < last.atMs + (hasNewErasures ? last.restMs : recheckMs)) return
    try {
      await search(location)
      last = { atMs: clock.now(), restMs: Math.min(recheckMs, restFactor * (clock.now() - startedMs)) }
    } catch (error) {
      // The location may be gone for good, like a disk that was mounted only for the restore. `forget` reports that.
      log.debug({ location }, `old keys: they cannot be checked: ${messageOf(error)}`)
      last = { atMs: clock.now(), restMs: recheckMs }
    }
  }

  if (restoredFrom !== undefined)
    signal.addEventListener('abort', repeat(clock, pollIntervalMs, poll), { once: true })
  return () => found
}
