// The sources of a history: a backup stream, which archives and running clusters also provide, and a data directory.
import { join } from 'node:path'
import { setImmediate as turn } from 'node:timers/promises'
import type { NodeApi } from '../../api/node-api.ts'
import { defaultEventsLimit } from '../../api/timeouts.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import { foldController } from '../../cluster/controller/fold-controller.ts'
import { readClusterSettings, refuseSharedStore } from '../../cluster/node-settings.ts'
import { activeVersionOf } from '../../cluster/versions/process-versions.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { processPrefix } from '../../core/aggregate/system-types.ts'
import { GlynError, hasCode, isGlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { type StoredEvent, toStoredEvents } from '../../core/events/record.ts'
import { isLikeSealed } from '../../core/events/sealed-data.ts'
import { HistoryOffloaded } from '../../core/history/history-offloaded.ts'
import { parseToken } from '../../core/history/token.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { formatIds } from '../../core/text/format.ts'
import { readToEnd } from '../../features/backup/index.ts'
import { refuseHalfRestored } from '../../platform/restoring.ts'
import type { Entry } from '../../raft/entry.ts'
import { droppedPartitionsIn } from '../../replication/dropped-logs.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import { openStoreReader } from '../../store/sqlite/reader/open-store-reader.ts'
import { finding, plural, type ReleaseFinding, wholeHistory } from '../check/finding.ts'
import type { ScratchHistory } from './scratch-history.ts'

/** What a source knows besides its events. */
export interface HistoryFacts {
  readonly cluster: Pick<
    ClusterSettings,
    'clusterId' | 'cuts' | 'groupedTypes' | 'groupNames' | 'keyLocation'
  >
  /** Whether the cluster writes an archive without a key copy. A backup does not show that. */
  readonly lacksKeyCopy?: boolean
  /** Returns the active version of a process manager, or undefined if the source does not show it. */
  readonly activeVersion?: (storedName: string) => number | undefined
  /** One finding for each reason why events are missing. */
  readonly gaps: readonly ReleaseFinding[]
  /** The error at which the reading stopped early. `gaps` reports it too. */
  readonly failure?: GlynError
  /** Yields the events of these aggregate types again, decrypted. Only a running node can do that. */
  readonly decrypted?: (types: readonly string[], signal: AbortSignal) => AsyncIterable<EventEnvelope>
}

export interface Reading {
  readonly into: Pick<ScratchHistory, 'add'>
  readonly signal: AbortSignal
  readonly onProgress: (done: number, total: number) => void
}

/** Copies a history. It throws if the source cannot be opened. */
export type ReadHistory = (reading: Reading) => Promise<HistoryFacts>

const pageBytes = 256 * 1024
const sum = (numbers: Iterable<number>): number => [...numbers].reduce((total, one) => total + one, 0)

function addEntries({ into }: Reading, partition: number, entries: readonly Entry[]): void {
  for (const { kind, index, payload } of entries)
    if (kind === 'command')
      for (const event of toStoredEvents(decodeRecord(payload), { partition, index })) into.add(event)
}

export const fromBackup =
  (name: string, open: (signal: AbortSignal) => AsyncIterable<Uint8Array>): ReadHistory =>
  async reading => {
    const { signal } = reading
    const gaps: ReleaseFinding[] = []
    let cluster: ClusterSettings | undefined
    let total = 0
    try {
      const summary = await readToEnd(open(signal), name, {
        skipsContent: true,
        onPart(part) {
          signal.throwIfAborted()
          if (part.type === 'entries') addEntries(reading, part.partition, part.entries)
          if (part.type !== 'header') return
          cluster = part.header.cluster
          total = sum(parseToken(part.header.token).values())
        },
        onProgress: (_header, done) => reading.onProgress(done, total),
      })
      if (summary.lostRanges !== undefined) {
        const text = `${plural(summary.lostRanges.length, 'range')} of the log could not be read from a damaged archive`
        gaps.push(
          finding('skipped', 'history', wholeHistory, text, 'Run `glyn-node backup verify` on the archive.'),
        )
      }
      return { cluster: summary.cluster, gaps }
    } catch (error) {
      signal.throwIfAborted()
      if (cluster === undefined || !isGlynError(error)) throw error
      const text = `only its beginning was checked, because the rest could not be read: ${error.message}`
      const failure = finding(
        'failed',
        'history',
        wholeHistory,
        text,
        'Run the check again, or use another source.',
      )
      return { cluster, gaps: [failure], failure: error }
    }
  }

type RunningNode = Pick<NodeApi, 'status' | 'backup' | 'heads' | 'subscribe' | 'loadEvents'>

const concurrentLoadsMax = 32

async function loadRun(
  node: RunningNode,
  { type, id }: AggregateKey,
  signal: AbortSignal,
): Promise<EventEnvelope[]> {
  const steps: EventEnvelope[] = []
  for (;;) {
    const fromSequence = (steps.at(-1)?.sequence ?? 0) + 1
    const page = await node.loadEvents(type, id, { fromSequence, limit: defaultEventsLimit, signal })
    steps.push(...page)
    if (page.length < defaultEventsLimit) return steps
  }
}

export const fromNode =
  (name: string, node: RunningNode): ReadHistory =>
  async reading => {
    const status = await node
      .status({ brief: true, own: true, signal: reading.signal })
      .catch((error: unknown) => {
        // An access token may allow reading events, but not the status.
        if (hasCode(error, 'FORBIDDEN')) return null
        throw error
      })
    const activeVersion = (storedName: string): number | undefined =>
      status?.reactions.find(
        ({ kind, name, formerly = name }) => kind === 'process' && formerly === storedName,
      )?.activeVersion
    // A subscription never delivers the steps of a workflow's runs, so each encrypted run is loaded by its id.
    const encryptedRuns = new Map<string, Set<string>>()
    function add(event: StoredEvent): void {
      if (event.aggregateType.startsWith(processPrefix) && isLikeSealed(event.data))
        encryptedRuns.getOrInsertComputed(event.aggregateType, () => new Set()).add(event.aggregateId)
      reading.into.add(event)
    }
    const facts = await fromBackup(name, signal => node.backup({ signal }))({ ...reading, into: { add } })
    async function* decrypted(
      aggregateTypes: readonly string[],
      signal: AbortSignal,
    ): AsyncGenerator<EventEnvelope> {
      yield* node.subscribe({
        from: 'start',
        until: await node.heads({ signal }),
        filter: { aggregateTypes },
        signal,
      })
      for (const type of aggregateTypes) {
        const ids = [...(encryptedRuns.get(type) ?? [])]
        for (let from = 0; from < ids.length; from += concurrentLoadsMax) {
          const batch = ids.slice(from, from + concurrentLoadsMax)
          yield* (await Promise.all(batch.map(id => loadRun(node, { type, id }, signal)))).flat()
        }
      }
    }
    // A query node needs no key copy, so its settings say nothing about the writer.
    const role = status?.members.find(({ peerId }) => peerId === status.node.peerId)?.role
    const lacksKeyCopy = role !== 'query' && status?.archive?.keys === null
    return { ...facts, activeVersion, decrypted, lacksKeyCopy }
  }

/** Reads the database without locking it, so a node may start or run meanwhile. */
export const fromDataDirectory =
  (directory: string): ReadHistory =>
  async reading => {
    refuseHalfRestored(directory)
    const store = openStoreReader(join(directory, 'glyn.db'))
    try {
      const ends = new Map(store.recover().map(({ partition, lastIndex }) => [partition, lastIndex]))
      const { state } = foldController(store.log(controllerPartition), ends.get(controllerPartition) ?? 0)
      const cluster = state.settings ?? readClusterSettings(store)
      if (cluster === undefined)
        throw new GlynError(
          'ENTITY_NOT_FOUND',
          `${directory} belongs to no cluster yet, so it has no history to check`,
        )
      refuseSharedStore(directory, cluster)
      const dropped = droppedPartitionsIn(store)
      const all = Array.from({ length: cluster.partitions }, (_, index) => index + 1)
      const absent = all.filter(partition => (ends.get(partition) ?? 0) === 0 || dropped.includes(partition))
      const present = all.filter(partition => !absent.includes(partition))
      const total = sum(present.map(partition => ends.get(partition) ?? 0))
      let done = 0
      let offloaded = 0
      for (const partition of present) {
        const log = store.log(partition)
        const end = ends.get(partition) ?? 0
        for (let next = 1; next <= end;) {
          let through = end
          try {
            const entries = log.entries(next, end, pageBytes)
            addEntries(reading, partition, entries)
            // A running node may have truncated an uncommitted tail.
            through = entries.at(-1)?.index ?? end
          } catch (error) {
            if (!(error instanceof HistoryOffloaded)) throw error
            through = Math.max(next, error.blocks[0]?.lastIndex ?? end)
            offloaded += through - next + 1
          }
          done += through - next + 1
          next = through + 1
          reading.onProgress(done, total)
          await turn()
          reading.signal.throwIfAborted()
        }
      }
      const remedy = 'Check against a running node, a backup or the archive.'
      const gaps = [
        ...(absent.length === 0 ? [] : [`this node has no replica of partition ${formatIds(absent)}`]),
        ...(offloaded === 0 ? [] : [`${offloaded} log entries are only in the archive`]),
      ].map(text => finding('skipped', 'history', wholeHistory, text, remedy))
      const lacksKeyCopy = state.locations.archive != null && state.locations.keys == null
      return { cluster, activeVersion: name => activeVersionOf(state, name), gaps, lacksKeyCopy }
    } finally {
      store.close()
    }
  }
