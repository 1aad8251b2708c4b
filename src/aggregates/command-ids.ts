// Tracks the command ids of one aggregate in memory. Most commands are new, and checking that in the store costs more
// than the command itself. Ids are kept as hashes, about eight bytes each.

/** The size of the smallest table. All sizes are powers of two. V8 keeps up to 64 bytes on its heap, which is much cheaper. */
const slotsMin = 16
/** The size of the largest table, which holds 1.5 million ids. Beyond that, every id counts as possibly present. */
const slotsMax = 2 ** 21
/** The maximum load factor, which keeps probes short. */
const loadMax = 0.75

/**
 * A hash set without false negatives. With a thousand ids added, fewer than one in a million others is a false
 * positive. It uses open addressing with linear probing, and 0 marks a free slot.
 */
export class IdFilter {
  #slots: Uint32Array | undefined
  #taken = 0
  #isPastBound = false

  add(id: string): void {
    if (this.#isPastBound) return
    const slots = this.#slots ?? new Uint32Array(slotsMin)
    this.#slots = slots
    const hash = nonZeroHash(id)
    const slot = findSlot(slots, hash)
    if (slots[slot] === hash) return
    slots[slot] = hash
    this.#taken += 1
    if (this.#taken > slots.length * loadMax) this.#grow(slots)
  }

  /** Returns false only if the id was never added. */
  mayHold(id: string): boolean {
    const slots = this.#slots
    if (slots === undefined) return this.#isPastBound
    const hash = nonZeroHash(id)
    return slots[findSlot(slots, hash)] === hash
  }

  get bytes(): number {
    return this.#slots?.byteLength ?? 0
  }

  #grow(slots: Uint32Array): void {
    if (slots.length === slotsMax) {
      this.#isPastBound = true
      this.#slots = undefined
      return
    }
    const larger = new Uint32Array(slots.length * 2)
    for (const hash of slots) if (hash !== 0) larger[findSlot(larger, hash)] = hash
    this.#slots = larger
  }
}

/**
 * Like hash32, but over UTF-16 units, which is faster and safe because it is never stored. It never returns 0, which
 * marks a free slot.
 */
function nonZeroHash(id: string): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < id.length; at += 1) hash = Math.imul(hash ^ id.charCodeAt(at), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0 || 1
}

/** Returns the slot that holds the hash or would hold it. There is always a free slot. */
function findSlot(slots: Uint32Array, hash: number): number {
  let slot = hash & (slots.length - 1)
  while (slots[slot] !== 0 && slots[slot] !== hash) slot = (slot + 1) & (slots.length - 1)
  return slot
}

export class CommandIds {
  readonly #seen = new IdFilter()
  /**
   * The ids of events up to this sequence are unread, because a snapshot replaced those events. It is 0 if all were
   * read.
   */
  unreadThrough: number

  constructor(unreadThrough: number) {
    this.unreadThrough = unreadThrough
  }

  /** Records the id of a committed command. */
  remember(commandId: string): void {
    this.#seen.add(commandId)
  }

  /** Returns false if no committed command has this id. If it returns true, the store must be checked. */
  mayHold(commandId: string): boolean {
    return this.unreadThrough > 0 || this.#seen.mayHold(commandId)
  }

  /** The approximate memory use. */
  get bytes(): number {
    return this.#seen.bytes
  }
}
