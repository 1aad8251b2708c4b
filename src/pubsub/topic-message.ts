// The message format of the gossipsub topic (proto/pubsub/topic-message.proto): partition heads, committed entries
// within the budget, and messages to queries. Other programs may read it, so the format is public and may only be
// extended.
import { type PbfReader, PbfWriter } from 'pbf'
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { Entry } from '../raft/entry.ts'
import { readEntry, writeEntry } from '../store/entry-codec.ts'
import { readProtobuf } from '../store/read-protobuf.ts'

export interface PartitionHead {
  readonly partition: number
  readonly term: number
  /** The highest committed index. */
  readonly index: number
}

export interface PartitionEntries {
  readonly partition: number
  /** Committed entries, contiguous and in ascending order. */
  readonly entries: readonly Entry[]
}

/** A message that a client publishes to queries. It is not stored. */
export interface WireMessage {
  readonly id: string
  readonly type: string
  /** JSON text. */
  readonly data: string
  readonly aggregate: AggregateKey | null
  readonly timeMs: number
}

export interface TopicMessage {
  readonly clusterId: string
  readonly heads: readonly PartitionHead[]
  readonly groups: readonly PartitionEntries[]
  readonly messages: readonly WireMessage[]
  /** The `hash32` of the peer id of each member that the author sends it to. If omitted, the message is forwarded to all. */
  readonly sentTo?: readonly number[]
}

export function encodeTopicMessage(message: TopicMessage): Uint8Array {
  const writer = new PbfWriter()
  writer.writeStringField(1, message.clusterId)
  for (const head of message.heads) {
    writer.writeMessage(2, writeHead, head)
  }
  for (const group of message.groups) writer.writeMessage(3, writeGroup, group)
  for (const one of message.messages) writer.writeMessage(4, writeWireMessage, one)
  writer.writePackedFixed32(5, [...(message.sentTo ?? [])])
  return writer.finish()
}

/** Throws INVALID_ARGUMENT if the bytes are not a topic message. Unknown fields are ignored. */
export function decodeTopicMessage(bytes: Uint8Array): TopicMessage {
  return readProtobuf('a topic message', bytes, readTopicMessage)
}

function readTopicMessage(reader: PbfReader): TopicMessage {
  const message = {
    clusterId: '',
    heads: [] as PartitionHead[],
    groups: [] as PartitionEntries[],
    messages: [] as WireMessage[],
  }
  return reader.readFields((tag, result: typeof message & { sentTo?: number[] }) => {
    if (tag === 1) result.clusterId = reader.readString()
    else if (tag === 2) result.heads.push(reader.readMessage(readHead, { partition: 0, term: 0, index: 0 }))
    else if (tag === 3)
      result.groups.push(reader.readMessage(readGroup, { partition: 0, entries: [] as Entry[] }))
    else if (tag === 4) result.messages.push(readWireMessage(reader))
    else if (tag === 5) result.sentTo = reader.readPackedFixed32(result.sentTo)
  }, message)
}

/** Encodes a group of entries. This is also the format of the answer to a fetch. */
export function encodeEntries(group: PartitionEntries): Uint8Array {
  const writer = new PbfWriter()
  writeGroup(group, writer)
  return writer.finish()
}

/** Throws INVALID_ARGUMENT if the bytes are not a group of entries. */
export function decodeEntries(bytes: Uint8Array): PartitionEntries {
  return readProtobuf('a group of entries', bytes, reader =>
    reader.readFields(readGroup, { partition: 0, entries: [] as Entry[] }),
  )
}

function writeHead(head: PartitionHead, writer: PbfWriter): void {
  writer.writeVarintField(1, head.partition)
  writer.writeVarintField(2, head.term)
  writer.writeVarintField(3, head.index)
}

function readHead(
  tag: number,
  head: { partition: number; term: number; index: number },
  reader: PbfReader,
): void {
  if (tag === 1) head.partition = reader.readVarint()
  else if (tag === 2) head.term = reader.readVarint()
  else if (tag === 3) head.index = reader.readVarint()
}

function writeGroup(group: PartitionEntries, writer: PbfWriter): void {
  writer.writeVarintField(1, group.partition)
  for (const entry of group.entries) writer.writeMessage(2, writeEntry, entry)
}

function readGroup(tag: number, group: { partition: number; entries: Entry[] }, reader: PbfReader): void {
  if (tag === 1) group.partition = reader.readVarint()
  else if (tag === 2) group.entries.push(readEntry(reader))
}

function writeWireMessage(message: WireMessage, writer: PbfWriter): void {
  writer.writeStringField(1, message.id)
  writer.writeStringField(2, message.type)
  writer.writeStringField(3, message.data)
  if (message.aggregate !== null) {
    writer.writeStringField(4, message.aggregate.type)
    writer.writeStringField(5, message.aggregate.id)
  }
  writer.writeVarintField(6, message.timeMs)
}

function readWireMessage(reader: PbfReader): WireMessage {
  const fields = { id: '', type: '', data: '', aggregateType: '', aggregateId: '', timeMs: 0 }
  const { aggregateType, aggregateId, ...message } = reader.readMessage(
    (tag, result: typeof fields, from) => {
      if (tag === 1) result.id = from.readString()
      else if (tag === 2) result.type = from.readString()
      else if (tag === 3) result.data = from.readString()
      else if (tag === 4) result.aggregateType = from.readString()
      else if (tag === 5) result.aggregateId = from.readString()
      else if (tag === 6) result.timeMs = from.readVarint()
    },
    fields,
  )
  return { ...message, aggregate: aggregateType === '' ? null : { type: aggregateType, id: aggregateId } }
}
