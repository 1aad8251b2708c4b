// Decides where a reaction starts in a partition, and what the checkpoint must record first.
import { type CheckpointPositions, parseCheckpointKey } from '../checkpoint/checkpoint-keys.ts'
import { firstNameOf, ownersOf, processKeys, renamedMark } from '../names.ts'
import type { Reaction } from '../reaction.ts'

export interface StartPlan {
  readonly type: 'start'
  /** See {@link storedPosition}. */
  readonly stored: number | undefined
  readonly checkpoint: number
  /** The checkpoint key of a rename that is not recorded yet. */
  readonly rename: string | undefined
  readonly mustRecordCheckpoint: boolean
  /** Without a flush before the first event, the next leader would take a later `now`, or a later name for the original. */
  readonly mustFlush: boolean
}

/** Returns where a reaction continues, or undefined if it has not started. The part `unlisted` of a process manager starts where `out` is. */
export function storedPosition(positions: CheckpointPositions, key: string): number | undefined {
  const parsed = parseCheckpointKey(key)
  const isUnlisted = parsed.type === 'process' && parsed.part === 'unlisted'
  return positions[key] ?? (isUnlisted ? positions[processKeys(parsed.name).out] : undefined)
}

/** `now` is the index at which a new reaction with `startFrom: 'now'` starts. */
export function planStart(
  { key, names, startFrom }: Pick<Reaction, 'key' | 'names' | 'startFrom'>,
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
  // A process manager may catch up, because its instances need the events that they have missed.
  if (
    rename !== undefined &&
    names?.kind === 'handler' &&
    ownersOf(positions).includes(`handler ${names.name}`)
  ) {
    // The positions of one partition do not show which name ran last, and the wrong remedy would repeat events.
    const { name, stored } = names
    const message = `handler ${name}: this name has already run without formerly, so events could be handled again under other idempotency keys. If ${name} ran last, remove formerly, and run glyn-node left-behind hand-over handler ${stored} ${name}. If ${stored} ran last, keep formerly, and choose a name that was never used`
    return { type: 'misnamed', message }
  }
  const stored = storedPosition(positions, key)
  const startsNow = stored === undefined && startFrom === 'now'
  return {
    type: 'start',
    stored,
    checkpoint: startsNow ? now : (stored ?? 0),
    rename,
    mustRecordCheckpoint: startsNow || stored !== positions[key],
    mustFlush: startsNow || rename !== undefined,
  }
}
