// Loads what a new leader needs to resume the reactions of a partition: the checkpoint in the log, the positions stored
// outside it, the restores, and any loss of events that an operator has not resolved.

import { ownIdPrefix } from '../../core/aggregate/system-types.ts'
import type { Truncation } from '../../store/shared-log.ts'
import { nextTurn } from '../../time/waiting.ts'
import { checkpointPartKey, type Loss, lastPart, readPart, resumedKey } from './checkpoint-aggregate.ts'
import type { CheckpointPositions } from './checkpoint-keys.ts'
import type { KnownCheckpoint } from './checkpoint-writer.ts'
import type { CheckpointerInit } from './checkpointer.ts'
import type { ReactionEnvironment } from './reaction.ts'
import { type Restores, readRestored, restoresIn } from './restores.ts'

/** An upper bound on how often reactions are ever resumed. */
const resumedMax = 10_000

interface LoadInit {
  readonly environment: ReactionEnvironment
  readonly partition: number
  /** Aborts when the leadership ends. */
  readonly signal: AbortSignal
  /** The commit index when this leadership began to serve. */
  readonly firstIndex: number
  readonly commitIndex: () => number
  /** The last loss of events that this node has noticed. */
  readonly truncation: Truncation | undefined
}

export interface LoadedCheckpoint extends Required<Pick<CheckpointerInit, 'known' | 'kept' | 'unlogged'>> {
  readonly restores: Restores
  /** If set, no reaction may run. */
  readonly loss: Loss | undefined
}

/** Rejects while the entries of earlier leaders are not readable on this node. The caller retries. */
export async function loadCheckpoint(init: LoadInit): Promise<LoadedCheckpoint> {
  const { environment, partition, firstIndex } = init
  const kept = (await environment.places?.kept(partition, init.signal)) ?? {}
  const logged = await readKnown(init)
  const restores = restoresIn(await readRestored(environment.store, { partition, throughIndex: firstIndex }))
  const known = withKept(logged, kept)
  const unlogged = Object.fromEntries(
    Object.entries(kept).filter(([key, position]) => position > (logged.state.positions[key] ?? 0)),
  )
  return { known, kept, unlogged, restores, loss: await openLoss(init, known) }
}

/** Reads the last complete part. A part that a leader left unfinished is skipped. */
async function readKnown({ environment, partition, commitIndex }: LoadInit): Promise<KnownCheckpoint> {
  const { store, clock } = environment
  // This throws until everything that earlier leaders wrote is readable here.
  await environment.load(partition, checkpointPartKey(partition, 1))
  const throughIndex = commitIndex()
  const last = await lastPart(store, partition, throughIndex)
  for (let part = last; ; part -= 1) {
    const found = await readPart(store, { partition, part, throughIndex }, () => nextTurn(clock))
    if (found.state.isWhole || part === 1) return { ...found, part, lastPart: last }
  }
}

/**
 * Returns the unresolved loss of events, if any. It is recorded in the checkpoint, so that the next leader finds it.
 */
async function openLoss(init: LoadInit, { state, part }: KnownCheckpoint): Promise<Loss | undefined> {
  const { environment, partition, truncation } = init
  if (state.lost === undefined && truncation === undefined) return undefined
  const range = { partition, fromSequence: 1, throughIndex: init.firstIndex, limit: resumedMax }
  const last = (await environment.store.readAggregate(resumedKey, range)).at(-1)
  const resumed = last?.sequence ?? 0
  if (state.lost !== undefined && state.lost.resumed >= resumed) return state.lost
  // Another leader may have recorded the same loss, and an operator may have resolved it.
  const dealtWithMs = Math.max(state.lost?.timeMs ?? 0, last?.timeMs ?? 0)
  if (truncation === undefined || truncation.knownMs <= dealtWithMs) return undefined
  const { keptIndex, lostIndex, timeMs } = truncation
  const lost = { keptIndex, lostIndex, timeMs, resumed }
  // A leader that was unaware of the loss may have recorded positions in the lost range.
  const positions = Object.fromEntries(
    Object.entries(state.positions).map(([key, index]) => [key, Math.min(index, keptIndex)]),
  )
  await environment.execute(partition, {
    aggregate: checkpointPartKey(partition, part),
    // This epoch exceeds all lost ones, which fences off their late checkpoints.
    command: { type: 'Checkpoint', data: { positions, lost, epoch: timeMs } },
    commandId: `${ownIdPrefix}lost/${environment.checkpointScope?.() ?? ''}${partition}/${timeMs}`,
    metadata: {},
  })
  return lost
}

/** Merges in the positions stored outside the log, keeping the later of each pair. */
function withKept(known: KnownCheckpoint, kept: CheckpointPositions): KnownCheckpoint {
  const positions = { ...known.state.positions }
  for (const [reaction, position] of Object.entries(kept))
    positions[reaction] = Math.max(position, positions[reaction] ?? 0)
  return { ...known, state: { ...known.state, positions } }
}
