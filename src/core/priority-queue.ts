// A binary heap. Push and pop take logarithmic time.

export interface PriorityQueue<Item> {
  /** Returns the first item without removing it. */
  peek(): Item | undefined
  push(item: Item): void
  /** Removes and returns the first item. */
  pop(): Item | undefined
  readonly size: number
  /** Removes all items that do not match, in linear time. */
  keep(isWanted: (item: Item) => boolean): void
}

export function createPriorityQueue<Item>(
  isBefore: (one: Item, other: Item) => boolean,
): PriorityQueue<Item> {
  /** Invariant: no item sorts before its parent. */
  let heap: Item[] = []

  /** Sifts the item up from the index `from`. */
  function siftUp(item: Item, from: number): void {
    let index = from
    while (index > 0) {
      const parent = (index - 1) >> 1
      const above = heap[parent] as Item
      if (!isBefore(item, above)) break
      heap[index] = above
      index = parent
    }
    heap[index] = item
  }

  /** Sifts the item down from the index `from`. */
  function siftDown(item: Item, from: number): void {
    let index = from
    for (;;) {
      let child = 2 * index + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && isBefore(heap[child + 1] as Item, heap[child] as Item)) child += 1
      if (!isBefore(heap[child] as Item, item)) break
      heap[index] = heap[child] as Item
      index = child
    }
    heap[index] = item
  }

  // `size` is no getter. V8 allocates an accessor in its old generation, from where it would keep the items of a
  // short-lived queue alive until a major collection.
  const queue = {
    size: 0,
    peek: () => heap[0],
    push(item: Item): void {
      queue.size = heap.push(item)
      siftUp(item, heap.length - 1)
    },
    pop(): Item | undefined {
      const [first] = heap
      const last = heap.pop()
      queue.size = heap.length
      if (heap.length > 0) siftDown(last as Item, 0)
      return first
    },
    keep(isWanted: (item: Item) => boolean): void {
      heap = heap.filter(isWanted)
      queue.size = heap.length
      for (let index = (heap.length >> 1) - 1; index >= 0; index -= 1) siftDown(heap[index] as Item, index)
    },
  }
  return queue
}
