// Allocates small, long-lived byte arrays from shared slabs. A separate buffer for each would cost more garbage
// collection than the rest of an entry (measured at a tenth of a busy node's time).

/** A slab is freed only with its last array, so slabs are small. */
const slabBytes = 16 * 1024
/** Larger arrays get their own buffer. */
const pooledBytesMax = 2 * 1024

let slab = new ArrayBuffer(slabBytes)
let used = 0

/** Returns `length` zeroed bytes. The caller owns them, but not the rest of the underlying buffer. */
export function pooledBytes(length: number): Uint8Array {
  if (length > pooledBytesMax) return new Uint8Array(length)
  if (used + length > slabBytes) {
    slab = new ArrayBuffer(slabBytes)
    used = 0
  }
  const bytes = new Uint8Array(slab, used, length)
  used += length
  return bytes
}
