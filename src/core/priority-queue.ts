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

  return {
    peek: () => heap[0],
    push: item => siftUp(item, heap.push(item) - 1),
    pop() {
      const [first] = heap
      const last = heap.pop()
      if (heap.length > 0) siftDown(last as Item, 0)
      return first
    },
    get size() {
      return heap.length
    },
    keep(isWanted) {
      heap = heap.filter(isWanted)
      for (let index = (heap.length >> 1) - 1; index >= 0; index -= 1) siftDown(heap[index] as Item, index)
    },
  }
}
