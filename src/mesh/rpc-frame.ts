// The frames of the `rpc` channel, in protobuf. Unknown fields are skipped, so that versions can mix.
//
//   message Frame {
//     uint64 id = 1;
//     string method = 2;         // requests only
//     uint64 timeout_ms = 3;     // requests only: the time left until the deadline
//     bytes body = 4;            // requests, and answers that succeeded
//     string error = 5;          // answers that failed: the JSON of an ErrorBody
//     bool takes_parts = 6;      // requests only: an answer that is too large for a frame may come in several
//     uint64 rest = 7;           // answers in parts: bytes of the body that follow in the next frames
//     uint64 stamp = 8;          // a reading of the sender's stamp clock, once that has started
//     fixed32 cluster = 9;       // with `stamp`: the hash32 of the sender's cluster id
//   }
import { type PbfReader, PbfWriter } from 'pbf'
import { readProtobuf } from '../store/read-protobuf.ts'

export interface RpcFrame {
  id: number
  method: string | undefined
  timeoutMs: number
  body: Uint8Array
  error: string | undefined
  takesParts: boolean
  rest: number
  stamp: number
  cluster: number
}

export type StampReading = Readonly<Pick<RpcFrame, 'stamp' | 'cluster'>>

const empty = new Uint8Array(0)
/** An upper bound for the size of the tags, numbers and length prefixes. */
const overheadBytes = 62

export function encodeRequest(request: {
  readonly id: number
  readonly method: string
  readonly timeoutMs: number
  readonly body: Uint8Array
  readonly reading?: StampReading | undefined
}): Uint8Array {
  const { id, method, timeoutMs, body, reading } = request
  const writer = new PbfWriter(Buffer.allocUnsafe(body.length + method.length * 3 + overheadBytes))
  writer.writeVarintField(1, id)
  writer.writeStringField(2, method)
  writer.writeVarintField(3, timeoutMs)
  writer.writeBytesField(4, body)
  writer.writeBooleanField(6, true)
  writeReading(writer, reading)
  return writer.finish()
}

export function encodeAnswer(id: number, body: Uint8Array, rest = 0, reading?: StampReading): Uint8Array {
  const writer = new PbfWriter(Buffer.allocUnsafe(body.length + overheadBytes))
  writer.writeVarintField(1, id)
  writer.writeBytesField(4, body)
  if (rest > 0) writer.writeVarintField(7, rest)
  writeReading(writer, reading)
  return writer.finish()
}

function writeReading(writer: PbfWriter, reading: StampReading | undefined): void {
  if (reading === undefined || reading.stamp === 0) return
  writer.writeVarintField(8, reading.stamp)
  writer.writeFixed32Field(9, reading.cluster)
}

export function encodeFailure(id: number, error: string): Uint8Array {
  const writer = new PbfWriter(Buffer.allocUnsafe(error.length * 3 + overheadBytes))
  writer.writeVarintField(1, id)
  writer.writeStringField(5, error)
  return writer.finish()
}

/** Throws INVALID_ARGUMENT if the bytes are not an RPC frame. The body is a view into `bytes`. */
export function decodeRpcFrame(bytes: Uint8Array): RpcFrame {
  return readProtobuf('an RPC frame', bytes, readFrame)
}

function readFrame(reader: PbfReader): RpcFrame {
  const frame: RpcFrame = {
    id: 0,
    method: undefined,
    timeoutMs: 0,
    body: empty,
    error: undefined,
    takesParts: false,
    rest: 0,
    stamp: 0,
    cluster: 0,
  }
  reader.readFields(readField, frame)
  if (reader.pos !== reader.length) throw new RangeError('the frame ends in the middle of a field')
  return frame
}

function readField(tag: number, frame: RpcFrame, reader: PbfReader): void {
  if (tag === 1) frame.id = reader.readVarint()
  else if (tag === 2) frame.method = reader.readString()
  else if (tag === 3) frame.timeoutMs = reader.readVarint()
  else if (tag === 4) frame.body = reader.readBytes()
  else if (tag === 5) frame.error = reader.readString()
  else if (tag === 6) frame.takesParts = reader.readBoolean()
  else if (tag === 7) frame.rest = reader.readVarint()
  else if (tag === 8) frame.stamp = reader.readVarint()
  else if (tag === 9) frame.cluster = reader.readFixed32()
}
