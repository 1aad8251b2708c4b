// Refuses proposals while writes are stopped. Every command and append passes this gate in `proposals.ts`.
import type { WritesState } from '../cluster/cluster-state.ts'
import { writesStopped } from '../core/errors.ts'
import { HistoryOffloaded } from '../core/history/history-offloaded.ts'
import type { LogReader } from '../raft/raft.ts'
import { decodeRecord } from '../store/record-codec.ts'
import type { Leadership, Leaderships } from './leaderships.ts'
import { isCut, markerAfter, type StopMarker, stopType } from './stop-marker.ts'

/**
 * How far the stop of a partition has come:
 * - `halted`: Reactions start no work. Commands continue, because running calls may send some.
 * - `closed`: Only the progress of readers is written.
 * - `sealed`: The marker is the last command.
 */
export type WriteStage = 'open' | 'halted' | 'closed' | 'sealed'

export interface WriteGateInit {
  readonly state: () => WritesState
  readonly clusterId: () => string
  readonly logOf: (partition: number) => LogReader
  /** The system aggregates in which readers store their progress. */
  readonly progressTypes: ReadonlySet<string>
}

export interface WriteGate {
  stageOf(partition: number): WriteStage
  /** Returns the marker at which the committed log ends. Throws NOT_LEADER, like the next one. */
  markerOf(partition: number): StopMarker | undefined
  /** Resolves when all earlier proposals are committed. The result seals the partition, unless its leader has changed. */
  close(partition: number, epoch: number): Promise<() => void>
}

/** Only elections and a few cuts follow a marker, whereas a busy cluster may write nothing but cuts to a partition. */
export const markerSearchMax = 1000

export type CheckWrite = (leadership: Leadership, aggregateType: string, commandType: string) => void

/** Without `init`, the gate is always open. */
export function createWriteGate(
  init: WriteGateInit | undefined,
  leaderships: Leaderships,
): WriteGate & { readonly check: CheckWrite } {
  function readMarker({ partition, journal }: Leadership): StopMarker | undefined {
    if (init === undefined) return undefined
    const log = init.logOf(partition)
    const head = journal.commits.index()
    try {
      for (let index = head; index > Math.max(0, head - markerSearchMax); index -= 1) {
        const [entry] = log.entries(index, index, 1)
        if (entry === undefined || entry.kind === 'removed') break
        const record = entry.kind === 'command' ? decodeRecord(entry.payload) : undefined
        if (record === undefined || isCut(record.aggregate.type)) continue
        const marker = markerAfter(undefined, record)
        return marker?.clusterId === init.clusterId() ? marker : undefined
      }
    } catch (error) {
      // Thousands of elections have followed the last command, so the controller's record must suffice.
      if (!(error instanceof HistoryOffloaded)) throw error
    }
    return undefined
  }

  function stageIn(leadership: Leadership | undefined): WriteStage {
    if (init === undefined) return 'open'
    const { epoch, stop } = init.state()
    if (leadership?.journal.canServe() === true) {
      leadership.stop ??= { epoch: readMarker(leadership)?.epoch ?? -1, stage: 'sealed' }
      // The epoch of a marker is higher if this node's copy of the controller's log lags.
      if (leadership.stop.epoch >= epoch) return leadership.stop.stage
    }
    if (stop === null) return 'open'
    return stop.isComplete ? 'sealed' : 'halted'
  }

  function passes(stage: WriteStage, aggregateType: string, commandType: string): boolean {
    if (aggregateType === stopType) return commandType === 'Stop' ? stage === 'sealed' : stage === 'open'
    if (stage === 'open' || stage === 'halted' || isCut(aggregateType)) return true
    return stage === 'closed' && init?.progressTypes.has(aggregateType) === true
  }

  return {
    stageOf: partition => stageIn(leaderships.of(partition)),
    markerOf: partition => readMarker(leaderships.serving(partition)),
    check(leadership, aggregateType, commandType) {
      if (!passes(stageIn(leadership), aggregateType, commandType)) throw writesStopped()
    },
    async close(partition, epoch) {
      const leadership = leaderships.serving(partition)
      leadership.stop = { epoch, stage: 'closed' }
      await leadership.journal.commits.settled()
      return () => {
        if (!leaderships.isCurrent(leadership)) throw leaderships.notLeader(partition)
        leadership.stop = { epoch, stage: 'sealed' }
      }
    },
  }
}
