// The entries beyond its position that a consumer had finished before a regrouping. A consumer writes no marks itself.
import { marksKey, runsOf } from '../reactions/backlogs/done-records.ts'
import { IndexRuns } from '../reactions/backlogs/index-runs.ts'
import { loadMarks } from '../reactions/backlogs/known-marks.ts'
import type { CheckpointPositions } from '../reactions/checkpoint/checkpoint-keys.ts'
import type { Checkpointer } from '../reactions/checkpoint/checkpointer.ts'

export const noMarks = new IndexRuns([])

/** `key` is that of the position. Marks that the position has passed are not loaded again. Throws if the leadership ends. */
export async function loadConsumerMarks(
  init: Parameters<typeof loadMarks>[0] & { readonly checkpointer: Pick<Checkpointer, 'note'> },
  key: string,
  positions: CheckpointPositions,
): Promise<IndexRuns> {
  const records = (await loadMarks(init, key, positions)) ?? []
  init.signal.throwIfAborted()
  const marks = new IndexRuns(records.flatMap(([, record]) => runsOf(record)))
  const [last] = records.at(-1) ?? []
  if (last !== undefined && marks.through <= (positions[key] ?? 0))
    init.checkpointer.note(marksKey(key), last, { passed: 0 })
  return marks
}
