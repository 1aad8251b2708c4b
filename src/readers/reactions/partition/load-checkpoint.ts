// Loads what a new leader needs to resume the reactions of a partition: the checkpoint in the log, the positions stored
// outside it, the restores, and any loss of events that an operator has not resolved.

import { nextTurn } from '../../../time/waiting.ts'
import { checkpointPartKey, lastPart, readPart } from '../checkpoint/checkpoint-aggregate.ts'
import type { CheckpointPositions } from '../checkpoint/checkpoint-keys.ts'
import type { KnownCheckpoint } from '../checkpoint/checkpoint-writer.ts'
import type { CheckpointerInit } from '../checkpoint/checkpointer.ts'
import type { ReactionEnvironment, ReactionLog } from '../reaction.ts'
import { type Restores, readRestored, restoresIn } from '../restores.ts'

interface LoadInit {
  readonly environment: ReactionEnvironment
  readonly partition: number
  /** Aborts when the leadership ends. */
  readonly signal: AbortSignal
  /** The commit index when this leadership began to serve. */
  readonly firstIndex: number
  readonly commitIndex: () => number
}

export interface LoadedCheckpoint extends Required<Pick<CheckpointerInit, 'known' | 'kept' | 'unlogged'>> {
  readonly restores: Restores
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
  return { known, kept, unlogged, restores }
}

async function readKnown({ environment, partition, commitIndex }: LoadInit): Promise<KnownCheckpoint> {
  const { store, clock } = environment
  // This throws until everything that earlier leaders wrote is readable here.
  await environment.load(partition, checkpointPartKey(partition, 1))
  return await readLastWhole(store, { partition, throughIndex: commitIndex() }, () => nextTurn(clock))
}

/** Reads the last complete part. A part that a leader left unfinished is skipped. */
export async function readLastWhole(
  store: Pick<ReactionLog, 'readAggregate'>,
  { partition, throughIndex }: Readonly<Record<'partition' | 'throughIndex', number>>,
  pause: () => Promise<void>,
): Promise<KnownCheckpoint> {
  const last = await lastPart(store, partition, throughIndex)
  for (let part = last; ; part -= 1) {
    const found = await readPart(store, { partition, part, throughIndex }, pause)
    if (found.state.isWhole || part === 1) return { ...found, part, lastPart: last }
  }
}

/** Merges in the positions stored outside the log, keeping the later of each pair. */
function withKept(known: KnownCheckpoint, kept: CheckpointPositions): KnownCheckpoint {
  const positions = { ...known.state.positions }
  for (const [reaction, position] of Object.entries(kept))
    positions[reaction] = Math.max(position, positions[reaction] ?? 0)
  return { ...known, state: { ...known.state, positions } }
}
