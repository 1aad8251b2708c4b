// Splits a byte stream into lines and keeps their terminators, because the hash must cover the exact bytes.

export interface ByteLine {
  /** The line without its terminator. */
  readonly text: string
  /** The line with its terminator. */
  readonly bytes: Buffer
  /** False if the stream ends in the middle of the line. */
  readonly isWhole: boolean
}

/** This is far above the size of a 1 MiB event with doubly escaped metadata, and of a control line. */
const lineBytesMax = 16 * 1024 * 1024

const newline = 0x0a

/** Stops after a line of more than {@link lineBytesMax} bytes, and yields that line as incomplete. */
export async function* readByteLines(source: AsyncIterable<Uint8Array | string>): AsyncGenerator<ByteLine[]> {
  let rest: Buffer[] = []
  let restBytes = 0
  for await (const part of source) {
    const chunk =
      typeof part === 'string'
        ? Buffer.from(part)
        : Buffer.from(part.buffer, part.byteOffset, part.byteLength)
    const lines: ByteLine[] = []
    let from = 0
    for (let end = chunk.indexOf(newline); end !== -1; end = chunk.indexOf(newline, from)) {
      const piece = chunk.subarray(from, end + 1)
      lines.push(lineOf(rest.length === 0 ? piece : Buffer.concat([...rest, piece]), true))
      rest = []
      restBytes = 0
      from = end + 1
    }
    if (from < chunk.length) {
      rest.push(chunk.subarray(from))
      restBytes += chunk.length - from
    }
    if (lines.length > 0) yield lines
    if (restBytes > lineBytesMax) break
  }
  if (restBytes > 0) yield [lineOf(Buffer.concat(rest), false)]
}

const lineOf = (bytes: Buffer, isWhole: boolean): ByteLine => ({
  text: bytes.toString('utf8', 0, isWhole ? bytes.length - 1 : bytes.length),
  bytes,
  isWhole,
})
