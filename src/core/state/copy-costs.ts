// Measures how much of their state the commands of an aggregate copy, so that `status` can suggest `frozenState`. It counts
// values, because a count is free, and does not depend on the machine's load.

const windowCommands = 100
/** Copying this many values takes 60 to 300 µs, which is more than the rest of a command on the main thread. */
const dominantValues = 750

interface Costs {
  commands: number
  values: number
  /** The average of the last full window. */
  valuesPerCommand: number
}

const costsByDefinition = new WeakMap<object, Costs>()
let copied = 0

export function countCopied(values: number): void {
  copied += values
}

/** Returns a mark for {@link takeCopied} and {@link endCommand}. */
export const copiedSoFar = (): number => copied

/** Returns the number of values that were copied since the mark. An outer measurement does not include them. */
export function takeCopied(mark: number): number {
  const values = copied - mark
  copied = mark
  return values
}

export function endCommand(definition: object, mark: number): void {
  let costs = costsByDefinition.get(definition)
  if (costs === undefined) {
    costs = { commands: 0, values: 0, valuesPerCommand: 0 }
    costsByDefinition.set(definition, costs)
  }
  costs.commands += 1
  costs.values += takeCopied(mark)
  if (costs.commands < windowCommands) return
  Object.assign(costs, { commands: 0, values: 0, valuesPerCommand: costs.values / windowCommands })
}

/** Returns the number of values that a recent command copied on average, if that dominates its cost. */
export function dominantCopiesOf(definition: object): number | undefined {
  const values = costsByDefinition.get(definition)?.valuesPerCommand ?? 0
  return values < dominantValues ? undefined : Math.round(values)
}
