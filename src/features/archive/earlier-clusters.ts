// A node whose data volume is missing starts with an empty directory, and forms a new cluster. The archive is the only sign of
// that mistake. Clusters may also share a location on purpose, so this is a note, and it never delays the start.
import {
  describeEarlierClusters,
  readEarlierClusters,
  rememberEarlierClusters,
} from '../../cluster/joining/earlier-clusters.ts'
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { LocalStore } from '../../store/store.ts'
import { pause } from '../../time/waiting.ts'
import { sortObjects } from './format/series-objects.ts'
import type { ObjectStore } from './locations/object-store.ts'

const retryDelayMs = 60_000

export interface EarlierClustersNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly store: LocalStore
  readonly settings: { readonly clusterId: string }
  readonly archive: ObjectStore | undefined
  readonly closed: AbortSignal
}

/** Lists the archive once after this node has formed its cluster, and logs the finding at every start. It never rejects. */
export async function reportEarlierClusters(needs: EarlierClustersNeeds): Promise<void> {
  const { clock, log, store, archive, closed } = needs
  if (archive === undefined) return
  while (!closed.aborted && readEarlierClusters(store).type === 'unchecked') {
    try {
      const found = await sortObjects(await archive.list('', closed), clock)
      const clusterIds = [...found.keys()].filter(id => id !== needs.settings.clusterId).sort()
      await rememberEarlierClusters(store, { location: archive.location, clusterIds })
    } catch (error) {
      // The health check `archive` reports a location that fails.
      log.debug({ error: String(error) }, 'archive: it could not be searched for earlier clusters yet')
      await pause(clock, retryDelayMs, closed)
    }
  }
  const note = closed.aborted ? null : describeEarlierClusters(store)
  if (note !== null) log.warn({}, `${note.what}: ${note.todo}`)
}
