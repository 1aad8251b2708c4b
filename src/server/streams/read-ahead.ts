// Reads the first item of a stream before its response begins, because an early failure determines the HTTP status.

export interface ReadAhead<Item> {
  /** Settles when the first item or the end has arrived. It is safe not to await it. */
  readonly started: Promise<void>
  /** Returns all items, beginning with the first. */
  next(): Promise<IteratorResult<Item>>
}

/** The first item is forgotten once it is taken. A variable of the route would keep it for as long as the stream runs. */
export function readAhead<Item>(items: AsyncIterator<Item>): ReadAhead<Item> {
  let first: Promise<IteratorResult<Item>> | undefined = items.next()
  const started = first.then(() => {})
  // `next` reports the same failure.
  started.catch(() => {})
  return {
    started,
    next() {
      const next = first ?? items.next()
      first = undefined
      return next
    },
  }
}
