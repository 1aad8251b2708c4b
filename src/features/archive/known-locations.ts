// Remembers in the controller's log that the cluster has an archive and a key copy. A deployment that loses `--archive` or
// `--keys-to` would otherwise look healthy.
import type { ConfirmedOff } from '../../api/history/archive-api.ts'
import type { ClusterState, KnownLocations } from '../../cluster/cluster-state.ts'
import type { ControllerLog } from '../../cluster/controller/controller-log.ts'
import { readSeenArchive } from '../../cluster/node-settings.ts'
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { LocalStore } from '../../store/store.ts'
import { repeat } from '../../time/waiting.ts'

const pollIntervalMs = 1000
const submitTimeoutMs = 10_000

export interface KnownLocationsNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly state: () => ClusterState
  readonly controller: Pick<ControllerLog, 'isLeader' | 'submit'>
  readonly store: Pick<LocalStore, 'settings'>
  readonly archive: { readonly location: string } | undefined
  readonly keysTo: { readonly location: string } | undefined
  readonly closed: AbortSignal
}

/** The locations that the cluster had and that a node lacks. Null for one that is not missing. */
export interface MissingLocations {
  readonly archive: string | null
  readonly keys: string | null
}

/** Records this node's locations whenever it leads the controller, and therefore writes to them. Runs until `closed` is aborted. */
export function recordLocations(needs: KnownLocationsNeeds): void {
  const { clock, log, state, controller, archive, keysTo, closed } = needs
  if (archive === undefined) return
  const locations: KnownLocations = {
    archive: archive.location,
    ...(keysTo === undefined ? {} : { keys: keysTo.location }),
  }
  const stop = repeat(clock, pollIntervalMs, async () => {
    const known = state().locations
    const isRecorded =
      known.archive === archive.location && (keysTo === undefined || known.keys === keysTo.location)
    if (isRecorded || !controller.isLeader()) return
    await controller
      .submit({ type: 'note-locations', locations }, { timeoutMs: submitTimeoutMs })
      .catch((error: unknown) =>
        log.debug({ error: String(error) }, 'archive: its location is not recorded yet'),
      )
  })
  closed.addEventListener('abort', stop, { once: true })
}

/** Returns a function that finds what this node lacks. */
export function watchMissingLocations(needs: KnownLocationsNeeds): () => MissingLocations {
  // Releases up to 0.5.0 record only the archive, and only on each node.
  const seenArchive = readSeenArchive(needs.store) ?? null
  return () => {
    const { archive = seenArchive, keys = null } = needs.state().locations
    return {
      archive: needs.archive === undefined ? archive : null,
      keys: needs.keysTo === undefined ? keys : null,
    }
  }
}

/** Runs on the leader of the controller. The cluster forgets the missing locations, until a leader has one again. */
export async function confirmOff(
  { controller }: Pick<KnownLocationsNeeds, 'controller'>,
  { archive, keys }: MissingLocations,
  { timeoutMs }: { readonly timeoutMs: number },
): Promise<ConfirmedOff> {
  const locations = {
    ...(archive === null ? {} : { archive: null }),
    ...(keys === null ? {} : { keys: null }),
  }
  if (archive !== null || keys !== null)
    await controller.submit({ type: 'note-locations', locations }, { timeoutMs })
  return { location: archive, keyLocation: keys }
}
