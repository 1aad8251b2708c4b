// A renamed handler or process manager keeps its original name in all stored data. The rename is recorded among the
// checkpoint positions, so that the new name is never mistaken for an original one.
import {
  type CheckpointPositions,
  entriesOfType,
  formatCheckpointKey,
  type ProcessPart,
  parseCheckpointKey,
} from './checkpoint/checkpoint-keys.ts'

/** The current name of a handler or process manager, and the original name under which its data is stored. */
export interface ReactionNames {
  readonly kind: 'handler' | 'process'
  readonly name: string
  readonly stored: string
}

/** Returns the checkpoint key that records a rename. Earlier releases preserve such keys. */
export const renamedMark = ({ kind, name, stored }: ReactionNames): string =>
  formatCheckpointKey({ type: 'rename', kind, name, formerly: stored })

/** If `stored` is really the new name of a renamed reaction, returns its original name. */
export function firstNameOf(
  positions: CheckpointPositions,
  { kind, stored }: ReactionNames,
): string | undefined {
  const renames = entriesOfType(positions, 'rename').map(([key]) => key)
  return renames.find(key => key.kind === kind && key.name === stored)?.formerly
}

/**
 * Returns the owners of these positions by original name, such as `handler mail`. Those that another handler took over
 * are omitted.
 */
export const ownersOf = (positions: CheckpointPositions): readonly string[] => {
  const takenOver = new Set(entriesOfType(positions, 'stand-in').map(([{ of }]) => formatCheckpointKey(of)))
  return Object.keys(positions).flatMap(text => {
    const key = parseCheckpointKey(text)
    const isOwner = key.type === 'handler' || (key.type === 'process' && key.part === 'in')
    return isOwner && !takenOver.has(text) ? [`${key.type} ${key.name}`] : []
  })
}

/** Annotates each new reaction with the orphaned owners among `formerOwners`, because one of them may be its original name. */
export function withLeftBehind<
  Named extends Pick<ReactionNames, 'kind' | 'name'> & { readonly formerly?: string },
>(
  all: readonly Named[],
  formerOwners: (isWanted: (owner: string) => boolean) => readonly string[],
): readonly (Named & { readonly leftBehind?: readonly string[] })[] {
  const known = new Set(
    all.flatMap(({ kind, name, formerly = name }) => [`${kind} ${name}`, `${kind} ${formerly}`]),
  )
  const unowned = [...new Set(formerOwners(owner => !known.has(owner)))]
  if (unowned.length === 0) return all
  const before = new Set(formerOwners(owner => known.has(owner)))
  return all.map(one => {
    const { kind, name, formerly = name } = one
    const leftBehind = unowned.flatMap(owner => (owner.startsWith(kind) ? owner.slice(kind.length + 1) : []))
    return leftBehind.length === 0 || before.has(`${kind} ${formerly}`) ? one : { ...one, leftBehind }
  })
}

/** Returns the checkpoint keys of a process manager's four reactions. */
export function processKeys(name: string): Readonly<Record<ProcessPart, string>> {
  const keyOf = (part: ProcessPart): string => formatCheckpointKey({ type: 'process', name, part })
  return { in: keyOf('in'), timers: keyOf('timers'), out: keyOf('out'), unlisted: keyOf('unlisted') }
}
