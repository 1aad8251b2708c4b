// Compares the two replays of one aggregate after its commands. Comparing a growing state each time would take quadratic
// time, so each command pays for a fixed number of values. A state that costs more is compared when enough commands have
// paid for it, and only its small fields are compared in between.
import {
  type Comparing,
  isRecord,
  ownPart,
  type StateDifference,
  stateDifference,
} from './state-difference.ts'

/** The number of values that each command pays for. */
const valuesPerCommand = 64
/** The limits of the small fields: their number, and the values in each. */
const smallFieldsMax = 32
const smallValuesMax = 16

export class StateComparison {
  readonly #comparing: Comparing
  readonly #observe: (comparing: Comparing) => void
  /** The values that were compared, but that no command has paid for yet. */
  #debt = 0
  /** The top-level fields that are not known to be large. Null until the state is too large for each command. */
  #smallFields: Set<string> | null = null

  /** `observe` receives the fields that only one state has, after each comparison of the whole states. */
  constructor(isFieldName: Comparing['isFieldName'], observe: (comparing: Comparing) => void = () => {}) {
    this.#comparing = { isFieldName, visited: 0, gone: [], added: [] }
    this.#observe = observe
  }

  /** Compares everything, whatever it costs. */
  whole(before: unknown, after: unknown): StateDifference | null {
    const found = this.#compare(before, after)
    this.#observe(this.#comparing)
    return found
  }

  #compare(before: unknown, after: unknown): StateDifference | null {
    Object.assign(this.#comparing, { visited: 0, gone: [], added: [] })
    return stateDifference({ value: before }, after, this.#comparing)
  }

  afterCommand(before: unknown, after: unknown): StateDifference | null {
    this.#debt -= valuesPerCommand
    if (this.#debt > 0) return this.#compareSmallFields(before, after)
    const found = this.whole(before, after)
    this.#debt = this.#comparing.visited
    this.#smallFields = null
    return found
  }

  #compareSmallFields(before: unknown, after: unknown): StateDifference | null {
    if (!isRecord(before) || !isRecord(after)) return null
    this.#smallFields ??= new Set(Object.keys(before).slice(0, smallFieldsMax))
    for (const field of this.#smallFields) {
      const [part, next] = [ownPart(before, field), ownPart(after, field)]
      const isShared = part !== undefined && next !== undefined
      const found = isShared ? this.#compare(part, next) : null
      if (found !== null) return { ...found, path: [field, ...found.path] }
      // A large field is thus visited at most once more for each comparison of the whole state.
      if (!isShared || this.#comparing.visited > smallValuesMax) this.#smallFields.delete(field)
    }
    return null
  }
}
