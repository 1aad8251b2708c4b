// What a partition's leader knows about work that its handlers and process managers have not done yet. Features reach
// it through `reader-view.ts`.
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { isSameAggregateKey } from '../dead-letters/parked-events.ts'
import type { HostedWorkflow } from '../process/workflow/host-workflow.ts'
import { standInsOf } from '../reactions/checkpoint/checkpoint-keys.ts'
import { lastFilterOf } from '../reactions/missed-events.ts'
import { ownersOf, processKeys } from '../reactions/names.ts'
import { type LastEvent, readsType } from '../reader.ts'
import { type LeftBehindInit, leftCheckpointKeys, parkedOfLeft } from './left-behind.ts'
import type { PartitionReactions } from './partition-reactions.ts'

/** Unfinished work on an aggregate that does not show in the checkpoint of a loaded reader. */
export interface PendingWork {
  readonly text: string
  /** True if it resolves without an operator. */
  readonly isLag: boolean
}

/**
 * Returns how far a reaction has read, including the work that it took over from removed handlers. Returns undefined
 * while any part is unknown. `partition` is undefined unless this node leads it.
 */
export function checkpointOfReaction(
  partition: PartitionReactions | undefined,
  key: string,
): number | undefined {
  let checkpoint = partition?.cursors?.positionOf(key)
  for (const standIn of standInsOf(partition?.left()?.checkpointer.standIns() ?? {}, key)) {
    const position = partition?.cursors?.positionOf(standIn.key)
    if (checkpoint === undefined || position === undefined) return undefined
    // A stand-in handles a removed handler's events only up to where it began itself.
    if (position < standIn.through) checkpoint = Math.min(checkpoint, position)
  }
  return checkpoint
}

/** Describes an instance's unfinished work. Only its own process reads its steps. `process` is the original name. */
export async function describePendingSteps(
  last: LastEvent,
  { partition, process }: { readonly partition: PartitionReactions | undefined; readonly process: string },
  workflow: Pick<HostedWorkflow, 'isDeferred'> | undefined,
): Promise<readonly PendingWork[]> {
  const { aggregate, index } = last
  const { timers, out, unlisted } = processKeys(process)
  const isDone = [timers, out, unlisted].every(key => (partition?.cursors?.positionOf(key) ?? 0) >= index)
  const text = `process ${process} has not completed all actions of its instance ${aggregate.id}`
  // The positions are read first, so that work that is deferred meanwhile is on the list when that is read.
  const isPending = !isDone || (workflow !== undefined && (await workflow.isDeferred(last)))
  return isPending ? [{ text, isLag: true }] : []
}

/**
 * Describes the unfinished work of reactions that have no file on this node. A missing file may come back or exist on
 * other nodes. `init` is undefined until the checkpoint is loaded.
 */
export async function describeOrphans(
  { aggregate, index }: LastEvent,
  loadedKeys: readonly string[],
  init: LeftBehindInit | undefined,
): Promise<readonly PendingWork[]> {
  if (init === undefined)
    return [
      {
        text: 'the checkpoints of handlers and process managers that have no file on this node are not known yet',
        isLag: true,
      },
    ]
  const positions = init.checkpointer.positions()
  const owned = new Set(loadedKeys.flatMap(key => ownersOf({ [key]: 0 })))
  const pending: PendingWork[] = []
  for (const text of new Set(ownersOf(positions))) {
    if (owned.has(text)) continue
    const [kind, name = ''] = text.split(' ')
    const owner = { kind: kind === 'handler' ? kind : 'process', name } as const
    const [key = ''] = leftCheckpointKeys(init.checkpointer, owner)
    if (!readsType(lastFilterOf(positions, key), aggregate)) continue
    const isBehind = [{ key, through: index }, ...standInsOf(positions, key)].some(
      one => (positions[one.key] ?? 0) < Math.min(one.through, index),
    )
    const isUndone =
      isBehind || (await parkedOfLeft(init, owner)).some(one => isSameAggregateKey(one.aggregate, aggregate))
    // Instances may still need events that are parked or that timers refer to. Only the process's code can identify
    // those instances.
    if (!isUndone && owner.kind === 'handler') continue
    const why = isUndone ? 'has not handled all' : 'its instances may still need'
    pending.push({
      text: `${text} has no file on this node, and ${why} events of ${aggregateName(aggregate)}: restore its file, or see glyn-node left-behind`,
      isLag: false,
    })
  }
  return pending
}
