// Records and the messages between nodes. These formats have no checksum, so damaged bytes decode to a valid value or throw a GlynError.
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import {
  decodeAppendAnswers,
  decodeAppendRequest,
  encodeAppend,
  encodeAppendAnswers,
  encodeAppendRequest,
} from '../../src/aggregates/append-frame.ts'
import type { AppendAnswer } from '../../src/aggregates/external-appends.ts'
import { GlynError, toErrorBody } from '../../src/core/errors.ts'
import { toStoredEvents } from '../../src/core/events/record.ts'
import { createFrameParser } from '../../src/mesh/libp2p/frame-parser.ts'
import { createFrameQueue } from '../../src/mesh/libp2p/frame-queue.ts'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import { decodeRpcFrame, encodeAnswer, encodeFailure, encodeRequest } from '../../src/mesh/rpc-frame.ts'
import {
  decodeEntries,
  decodeTopicMessage,
  encodeEntries,
  encodeTopicMessage,
} from '../../src/pubsub/topic-message.ts'
import { decodeConfiguration, encodeConfiguration } from '../../src/raft/configuration.ts'
import {
  openPlacementRecord,
  placementKey,
  sealPlacementRecord,
} from '../../src/registry/placement-record.ts'
import { decodeRaftFrame, encodeRaftFrame, type RaftFrame } from '../../src/replication/raft-frame.ts'
import { decodeRecord, encodeRecord, isEncodingOf, isWithNext } from '../../src/store/record-codec.ts'
import { decodeBlocks, encodeBlocks } from '../../src/store/sent-blocks.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { applyDamage, chunkSizes, damage, damaged, inChunks } from './damage.ts'
import { attempt, property, refused } from './property.ts'
import {
  aggregate,
  assertSame,
  bytesOf,
  configuration,
  count,
  jsonText,
  name,
  positive,
  record,
  unknownField,
} from './values.ts'

interface Codec<Value> {
  readonly values: fc.Arbitrary<Value>
  encode(value: Value): Uint8Array
  decode(bytes: Uint8Array): Value
  /** Checks what the type of a decoded value promises beyond numbers, strings and bytes. */
  check?(value: Value): void
  /** Damaged encodings that every seed must try, in hex. */
  readonly examples?: readonly string[]
}

function testCodec<Value>(what: string, codec: Codec<Value>): void {
  const { values, encode, decode, check, examples = [] } = codec
  property(t, `${what} decodes to what was encoded, also with a field of a newer release`, values, value => {
    const bytes = encode(value)
    assertSame(decode(bytes), value)
    assertSame(decode(Buffer.concat([unknownField, bytes, unknownField])), value)
  })
  property(
    t,
    `${what} that is damaged gives a valid value or a GlynError`,
    damaged(values.map(encode)),
    async bytes => {
      const value = await attempt(() => decode(bytes), 'INVALID_ARGUMENT')
      if (value === refused) return
      assertWholeNumbers(value)
      check?.(value)
    },
    { runs: 200, examples: examples.map(hex => Buffer.from(hex, 'hex')) },
  )
}

/** Every number in these formats is an unsigned varint. */
function assertWholeNumbers(value: unknown): void {
  if (typeof value === 'number') assert.ok(Number.isInteger(value) && value >= 0, `${value} is no varint`)
  else if (typeof value === 'object' && value !== null && !(value instanceof Uint8Array))
    Object.values(value).forEach(assertWholeNumbers)
}

const few = <Item>(item: fc.Arbitrary<Item>) => fc.array(item, { maxLength: 3 })
const body = fc.uint8Array({ maxLength: 200, size: 'medium' })

testCodec('a record', {
  values: record,
  encode: value => encodeRecord(value),
  decode: decodeRecord,
  check({ aggregate, commandId, firstSequence, events }) {
    assert.ok(firstSequence >= 1 && events.length > 0)
    assert.ok(![aggregate.type, aggregate.id, commandId, ...events.map(({ type }) => type)].includes(''))
  },
  // This record is cut off just before its first event.
  examples: ['0a01611201611a016120012800'],
})

property(
  t,
  'a record shows whether the next entry belongs to the same command',
  fc.tuple(record, fc.boolean()),
  ([value, withNext]) => {
    const bytes = encodeRecord(value, { isWithNext: withNext })
    assertSame(decodeRecord(bytes), value)
    assert.equal(isWithNext(bytes), withNext)
    assert.equal(isEncodingOf(value, bytes), !withNext)
  },
)

property(t, 'a Raft configuration decodes to its sorted members', configuration, value => {
  const sorted = { voters: value.voters.toSorted(), learners: value.learners.toSorted() }
  assertSame(decodeConfiguration(encodeConfiguration(value)), sorted)
})

const entries = few(
  fc.record({
    index: positive,
    term: count,
    kind: fc.constantFrom('noop', 'config', 'command', 'removed'),
    payload: body,
    hash: bytesOf(32),
  }),
)

const raftMessageOf = <Type extends string, Fields>(
  type: Type,
  fields: { readonly [Key in keyof Fields]: fc.Arbitrary<Fields[Key]> },
) => fc.tuple(count, fc.record<Fields>(fields)).map(([term, rest]) => ({ type, term, ...rest }))

const raftMessage = fc.oneof(
  raftMessageOf('pre-vote', { lastIndex: count, lastTerm: count }),
  raftMessageOf('pre-vote-response', { granted: fc.boolean() }),
  raftMessageOf('vote', { lastIndex: count, lastTerm: count, transfer: fc.boolean() }),
  raftMessageOf('vote-response', { granted: fc.boolean() }),
  raftMessageOf('append', { previousIndex: count, previousTerm: count, commit: count, entries }),
  raftMessageOf('append-response', {
    accepted: fc.boolean(),
    index: count,
    hintIndex: count,
    hintTerm: count,
  }),
  raftMessageOf('heartbeat', { commit: count, readRound: count, quiescentAt: count }),
  raftMessageOf('heartbeat-response', { readRound: count, quiescentAt: count }),
  raftMessageOf('commit-news', { commit: count }),
  raftMessageOf('timeout-now', {}),
)

testCodec<RaftFrame>('a Raft frame', {
  values: fc
    .record({
      clusterId: name,
      fromStorage: name,
      toStorage: name,
      stamp: fc.maxSafeNat(),
      messages: few(fc.record({ partition: count, message: raftMessage })),
      greeting: fc.option(fc.record({ nextTicks: count, silent: few(name) }), { nil: undefined }),
      awaited: fc.option(fc.record({ partition: count, index: fc.maxSafeNat() }), { nil: undefined }),
    })
    .map(frame => ({
      ...frame,
      messages: frame.messages.map(({ partition, message }) => ({
        partition,
        message: { ...message, from: `a/${frame.fromStorage}`, to: `b/${frame.toStorage}` },
      })),
    })),
  encode: encodeRaftFrame,
  decode: bytes => decodeRaftFrame(bytes, { fromPeer: 'a', toPeer: 'b' }),
  examples: ['08', '0a', '3f'],
})

const emptyRpcFrame = decodeRpcFrame(new Uint8Array())

testCodec('an RPC frame', {
  values: fc
    .oneof(
      fc.record({ id: count, method: name, timeoutMs: count, body, takesParts: fc.constant(true) }),
      fc.record({ id: count, body, rest: count }),
      fc.record({ id: count, error: jsonText }),
    )
    .map(fields => ({ ...emptyRpcFrame, ...fields })),
  encode({ id, method, timeoutMs, body, error, rest }) {
    if (method !== undefined) return encodeRequest({ id, method, timeoutMs, body })
    return error === undefined ? encodeAnswer(id, body, rest) : encodeFailure(id, error)
  },
  decode: decodeRpcFrame,
  examples: ['08', '120561'],
})

const group = fc.record({ partition: count, entries })

testCodec('a group of entries', {
  values: group,
  encode: encodeEntries,
  decode: decodeEntries,
  check: ({ entries }) => assert.ok(entries.every(({ index, hash }) => index >= 1 && hash.length === 32)),
  examples: ['08'],
})

testCodec('a topic message', {
  values: fc.record({
    clusterId: name,
    heads: few(fc.record({ partition: count, term: count, index: count })),
    groups: fc.array(group, { maxLength: 2 }),
    messages: few(
      fc.record({ id: name, type: name, data: jsonText, aggregate: fc.option(aggregate), timeMs: count }),
    ),
  }),
  encode: encodeTopicMessage,
  decode: decodeTopicMessage,
  examples: ['08', '1205'],
})

testCodec('a message with blocks', {
  values: fc.record({
    pausePercent: count,
    lastIndex: count,
    blocks: few(
      fc.record({
        firstIndex: count,
        lastIndex: count,
        terms: few(fc.tuple(count, count)),
        textBytes: count,
        linesBytes: count,
        text: body,
        hash: bytesOf(32),
      }),
    ),
  }),
  encode: encodeBlocks,
  decode: decodeBlocks,
  check({ blocks }) {
    for (const { terms } of blocks)
      assert.ok(terms.every(pair => pair.length === 2 && pair.every(Number.isInteger)))
  },
  // In the first three, the terms are `[`, `7` and `[[1]]`.
  examples: ['12031a015b', '12031a0137', '12071a055b5b315d5d', '08'],
})

testCodec('an append request', {
  values: fc.record({
    partition: count,
    appends: few(
      record.map(({ firstSequence, ...rest }) => ({ ...rest, expectedSequence: firstSequence - 1 })),
    ),
  }),
  encode: ({ partition, appends }) => encodeAppendRequest(partition, appends.map(encodeAppend)),
  decode: decodeAppendRequest,
  examples: ['08'],
})

const appendAnswer: fc.Arbitrary<AppendAnswer> = fc.oneof(
  count.map(index => ({ type: 'appended' as const, index })),
  count.map(sequence => ({ type: 'conflict' as const, sequence })),
  fc.tuple(record, count).map(([value, index]) => ({
    type: 'duplicate' as const,
    events: toStoredEvents(value, { partition: 1, index }),
  })),
  name.map(message => ({ type: 'failed' as const, error: new GlynError('OVERLOADED', message) })),
)

testCodec<readonly AppendAnswer[]>('a list of append answers', {
  values: few(appendAnswer),
  encode: encodeAppendAnswers,
  decode: bytes => decodeAppendAnswers(bytes, 1),
  // A failure without an error, one whose error is `null`, and a truncated number.
  examples: ['0a020804', '0a08080422046e756c6c', '08'],
})

property(t, 'a failed append keeps its code and its message', name, message => {
  const error = new GlynError('OVERLOADED', message, { details: { message } })
  const [answer] = decodeAppendAnswers(encodeAppendAnswers([{ type: 'failed', error }]), 1)
  assert.ok(answer?.type === 'failed')
  assertSame(toErrorBody(answer.error), toErrorBody(error))
})

const mesh = createMemoryNetwork({ clock: createManualClock(), random: () => 0 }).createMesh({
  peerId: 'a',
  scope: 'bank',
})
const placement = fc.record({
  clusterId: name,
  partition: fc.constant(7),
  term: positive,
  leader: fc.constant('a'),
  addresses: few(name),
  replicas: few(name),
  issuedAtMs: count,
  partitions: count,
  groupedTypes: few(name),
  groupNames: fc.dictionary(fc.constantFrom('book', 'member'), name, { noNullPrototype: true }),
})

property(
  t,
  'a signed placement record decodes to what was signed, or gives a GlynError if it is damaged',
  fc.tuple(placement, damage),
  async ([value, edits]) => {
    const open = (bytes: Uint8Array) =>
      openPlacementRecord(placementKey('bank', 7), bytes, { scope: 'bank', mesh })
    const sealed = await sealPlacementRecord(value, mesh)
    assertSame(await open(sealed), value)
    const found = await attempt(() => open(applyDamage(sealed, edits)), 'INVALID_ARGUMENT')
    if (found !== refused) assertSame(found, value)
  },
)

function parseStream(chunks: readonly Uint8Array[]): Uint8Array[] {
  const frames: Uint8Array[] = []
  const parser = createFrameParser(frame => frames.push(frame))
  for (const chunk of chunks) parser.push(chunk)
  return frames
}

property(
  t,
  'the frames of a mesh stream arrive as they were sent, however the stream is split',
  fc.tuple(fc.array(body), chunkSizes),
  async ([frames, sizes]) => {
    const clock = createManualClock()
    const queue = createFrameQueue(clock)
    const writes: Uint8Array[] = []
    queue.attach({ send: bytes => writes.push(bytes) > 0 })
    for (const frame of frames) queue.push(frame)
    await clock.advance(0)
    assertSame(parseStream(inChunks(Buffer.concat(writes), sizes)), frames)
  },
)

const stream = fc
  .array(body)
  .map(frames => Buffer.concat(frames.flatMap(frame => [Uint8Array.of(0, 0, 0, frame.length), frame])))

property(
  t,
  'a damaged mesh stream gives the same frames or a GlynError, however it is split',
  fc.tuple(damaged(stream), chunkSizes),
  async ([bytes, sizes]) => {
    const whole = await attempt(() => parseStream([bytes]), 'INVALID_ARGUMENT')
    assertSame(await attempt(() => parseStream(inChunks(bytes, sizes)), 'INVALID_ARGUMENT'), whole)
  },
  { examples: [[Uint8Array.of(0, 64, 0, 1), []]] },
)
