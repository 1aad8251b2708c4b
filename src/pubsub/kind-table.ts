// Caches which readers want each kind of event, so that routing an event does not depend on the number of readers.

export interface EventKind {
  readonly aggregateType: string
  readonly type: string
}

/** An application has far fewer kinds, but imported events may have any type. The table starts over at this size. */
const kindsMax = 10_000

export class KindTable<Reader> {
  readonly #find: (kind: EventKind) => readonly Reader[]
  readonly #byAggregateType = new Map<string, Map<string, readonly Reader[]>>()
  #size = 0

  constructor(find: (kind: EventKind) => readonly Reader[]) {
    this.#find = find
  }

  get({ aggregateType, type }: EventKind): readonly Reader[] {
    const known = this.#byAggregateType.get(aggregateType)?.get(type)
    if (known !== undefined) return known
    if (this.#size >= kindsMax) this.clear()
    const readers = this.#find({ aggregateType, type })
    const byType = this.#byAggregateType.get(aggregateType) ?? new Map<string, readonly Reader[]>()
    this.#byAggregateType.set(aggregateType, byType.set(type, readers))
    this.#size += 1
    return readers
  }

  clear(): void {
    this.#byAggregateType.clear()
    this.#size = 0
  }
}
