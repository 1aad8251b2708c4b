// Decodes a protobuf message. The pbf package throws plain errors for malformed input, and our callers expect a GlynError.
import { PbfReader } from 'pbf'
import { fullMessage, GlynError, isGlynError } from '../core/errors.ts'

/** Returns what `read` makes of the bytes. Throws INVALID_ARGUMENT if they are malformed; `what` names the message in that error. */
export function readProtobuf<Result>(
  what: string,
  bytes: Uint8Array,
  read: (reader: PbfReader) => Result,
): Result {
  try {
    return read(new PbfReader(bytes))
  } catch (cause) {
    if (isGlynError(cause)) throw cause
    const message = `${what} of ${bytes.length} bytes is not readable: ${fullMessage(cause)}`
    throw new GlynError('INVALID_ARGUMENT', message, { cause })
  }
}
