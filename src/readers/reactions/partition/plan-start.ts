// Decides where a reaction starts in a partition, and what the checkpoint must record first.
import type { CheckpointPositions } from '../checkpoint/checkpoint-keys.ts'
import { firstNameOf, renamedMark } from '../names.ts'
import type { Reaction } from '../reaction.ts'

export interface StartPlan {
  readonly type: 'start'
  /** The stored position of the reaction, or else of the one that it follows. */
  readonly stored: number | undefined
  readonly checkpoint: number
  /** The checkpoint key of a rename that is not recorded yet. */
  readonly rename: string | undefined
  readonly mustRecordCheckpoint: boolean
  /** Without a flush before the first event, the next leader would take a later `now`, or a later name for the original. */
  readonly mustFlush: boolean
}

/** `now` is the index at which a new reaction with `startFrom: 'now'` starts. */
export function planStart(
  { key, names, startFrom, follows = key }: Pick<Reaction, 'key' | 'names' | 'startFrom' | 'follows'>,
  positions: CheckpointPositions,
  now: number,
): StartPlan | { readonly type: 'misnamed'; readonly message: string } {
  const first = names && firstNameOf(positions, names)
  if (names !== undefined && first !== undefined) {
    const what = `${names.kind} ${names.name}: its progress is stored under its original name, ${first}`
    const message = `${what}. Add formerly: '${first}' to its definition, or choose a name that was never used`
    return { type: 'misnamed', message }
  }
  const mark = names === undefined || names.name === names.stored ? undefined : renamedMark(names)
  const rename = mark !== undefined && positions[mark] === undefined ? mark : undefined
  const stored = positions[key] ?? positions[follows]
  const startsNow = stored === undefined && startFrom === 'now'
  return {
    type: 'start',
    stored,
    checkpoint: startsNow ? now : (stored ?? 0),
    rename,
    mustRecordCheckpoint: startsNow || (follows !== key && positions[key] === undefined),
    mustFlush: startsNow || rename !== undefined,
  }
}
