// The publisher: few and full messages, only of what is committed.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { limits } from '../../src/core/limits.ts'
import { silentLog } from '../../src/core/log.ts'
import { hash32 } from '../../src/core/partitions/hash.ts'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import type { Mesh } from '../../src/mesh/mesh.ts'
import { createPublisher, type Publisher } from '../../src/pubsub/publisher.ts'
import { decodeTopicMessage, type TopicMessage, type WireMessage } from '../../src/pubsub/topic-message.ts'
import type { Entry } from '../../src/raft/entry.ts'
import { createManualClock, type ManualClock } from '../mesh/manual-clock.ts'
import { entryAt } from './entries.ts'

const gossipBytesMax = 280 * 1024

interface Setting {
  readonly clock: ManualClock
  readonly mesh: Mesh
  readonly publisher: Publisher
  /** What another peer heard, with its size. */
  readonly heard: { readonly message: TopicMessage; readonly bytes: number }[]
  /** How often entries were read. */
  reads(): number
  /** How often it asked to be woken. */
  timers(): number
  /** Breaks the connection to the other peer, or makes it again. */
  setConnected(isConnected: boolean): Promise<void>
}

async function setting({
  entryOf = entryAt,
  isTold = () => false,
  isMember = () => true,
}: {
  readonly isMember?: () => boolean
  readonly entryOf?: (index: number) => Entry
  readonly isTold?: (partition: number, peerId: string) => boolean
} = {}): Promise<Setting> {
  const clock = createManualClock()
  const network = createMemoryNetwork({ clock })
  const [mesh, other] = [network.createMesh({ peerId: 'a' }), network.createMesh({ peerId: 'b' })]
  const heard: Setting['heard'] = []
  const topic = '/glyn/s/t'
  other.subscribe(topic, {
    validate: () => 'accept',
    handle: (_, data) => heard.push({ message: decodeTopicMessage(data), bytes: data.length }),
  })
  await Promise.all([mesh.start(), other.start()])
  mesh.setMembers([{ peerId: 'b', addresses: ['/memory/b'] }])
  await clock.advance(1)
  let reads = 0
  const setConnected = async (isConnected: boolean): Promise<void> => {
    if (isConnected) network.heal('a', 'b')
    else network.cut('a', 'b')
    await clock.advance(60_000)
  }
  let timers = 0
  const after: ManualClock['after'] = (...timer) => {
    timers += 1
    return clock.after(...timer)
  }
  const publisher = createPublisher({
    mesh,
    clock: { ...clock, after },
    log: silentLog,
    topic,
    clusterId: () => 'c1',
    isMember,
    learnsThroughRaft: isTold,
    entries(_, { from, to, bytesMax }) {
      reads += 1
      const entries: Entry[] = []
      let bytes = 0
      for (let index = from; index <= to; index += 1) {
        const entry = entryOf(index)
        bytes += entry.payload.length
        if (bytes > bytesMax && entries.length > 0) break
        entries.push(entry)
      }
      return entries
    },
  })
  return { clock, mesh, publisher, heard, reads: () => reads, timers: () => timers, setConnected }
}

const indexesOf = (message: TopicMessage | undefined): string =>
  (message?.groups ?? [])
    .map(({ partition, entries }) => `${partition}:${entries.map(({ index }) => index).join('+')}`)
    .join(' ')

t.test('nothing is published before something is committed', async t => {
  const { clock, heard } = await setting()
  await clock.advance(10_000)
  t.equal(heard.length, 0)
})

t.test('an idle node tells at once', async t => {
  const { clock, publisher, heard } = await setting()
  await clock.advance(1000)
  publisher.committed(3, { from: 5, to: 6, term: 2 })
  await clock.advance(6)
  t.equal(heard.length, 1)
  t.same(heard[0]?.message.heads, [{ partition: 3, term: 2, index: 6 }])
  t.equal(heard[0]?.message.clusterId, 'c1')
  t.equal(indexesOf(heard[0]?.message), '3:5+6')
})

t.test(
  'a node that nobody listens to reads and signs nothing; from then on that somebody does, all is told',
  async t => {
    const { clock, publisher, heard, reads, timers, setConnected } = await setting()
    await setConnected(false)
    publisher.committed(1, { from: 1, to: 1, term: 1 })
    await clock.advance(1000)
    t.same([heard.length, reads(), timers()], [0, 0, 0])
    await setConnected(true)
    publisher.committed(1, { from: 2, to: 2, term: 1 })
    await clock.advance(6)
    t.equal(indexesOf(heard[0]?.message), '1:2')
  },
)

t.test('while all who listen know it from consensus, a busy node tells twice a second', async t => {
  const told = new Set([1, 2])
  const { clock, publisher, heard } = await setting({
    isTold: (partition, peerId) => peerId === 'b' && told.has(partition),
  })
  await clock.advance(1000)
  const commitFor = async (ms: number): Promise<number> => {
    const before = heard.length
    for (let passed = 0; passed < ms; passed += 10) {
      const index = clock.now()
      publisher.committed(1, { from: index, to: index, term: 1 })
      publisher.committed(2, { from: index, to: index, term: 1 })
      await clock.advance(10)
    }
    return heard.length - before
  }
  const few = await commitFor(3000)
  t.ok(few >= 5 && few <= 7, `${few} messages in three seconds`)
  void publisher.publish({ id: 'n1', type: 'note', data: '{}', aggregate: null, timeMs: 0 })
  await clock.advance(110)
  t.equal(heard.at(-1)?.message.messages.length, 1, 'a message to queries does not wait for that')
  told.delete(2)
  const many = await commitFor(3000)
  t.ok(many >= 25, `${many} messages in three seconds, once somebody does not know one partition`)
})

t.test('a busy node publishes less often while many other nodes publish', async t => {
  const { clock, publisher, heard } = await setting()
  const countBeside = async (others: number): Promise<number> => {
    await clock.advance(2000)
    const before = heard.length
    for (let index = 1; index <= 400; index += 1) {
      for (let other = 0; other < others; other += 1) publisher.received(`other-${other}`)
      publisher.committed(1, { from: index, to: index, term: 1 })
      await clock.advance(10)
    }
    return heard.length - before
  }
  t.equal(await countBeside(2), 40, 'three nodes publish ten times a second')
  t.equal(await countBeside(5), 10, 'six nodes publish every 400 ms')
  t.equal(await countBeside(29), 8, 'no node waits longer than 500 ms')
  t.equal(await countBeside(0), 40, 'nodes that have stopped publishing no longer count')
})

t.test('all partitions and all commits of a flush travel in one message', async t => {
  const { clock, publisher, heard } = await setting()
  await clock.advance(1000)
  publisher.committed(1, { from: 1, to: 1, term: 2 })
  publisher.committed(2, { from: 9, to: 9, term: 4 })
  publisher.committed(1, { from: 2, to: 3, term: 2 })
  await clock.advance(6)
  t.equal(heard.length, 1)
  t.same(heard[0]?.message.heads, [
    { partition: 1, term: 2, index: 3 },
    { partition: 2, term: 4, index: 9 },
  ])
  t.equal(indexesOf(heard[0]?.message), '1:1+2+3 2:9')
})

t.test('a busy node publishes a bounded number of messages, whatever it commits', async t => {
  const { clock, publisher, heard } = await setting()
  for (let index = 1; index <= 1000; index += 1) {
    publisher.committed(1 + (index % 8), { from: Math.ceil(index / 8), to: Math.ceil(index / 8), term: 1 })
    await clock.advance(1)
  }
  await clock.advance(100)
  t.ok(heard.length <= 20, `${heard.length} messages in a second`)
  const said = new Set(
    heard.flatMap(({ message }) => message.heads.map(({ partition, index }) => `${partition}:${index}`)),
  )
  t.ok(said.has('1:125') && said.has('8:125'), 'the last commit of every partition was told')
})

t.test(
  'past the budget a message says only how far the partitions are, and it is never too large',
  async t => {
    const { clock, publisher, heard } = await setting({ entryOf: index => entryAt(index, 10_000) })
    await clock.advance(1000)
    for (let partition = 1; partition <= 32; partition += 1)
      publisher.committed(partition, { from: 1, to: 40, term: 1 })
    await clock.advance(6)
    t.equal(heard.length, 1)
    t.equal(heard[0]?.message.heads.length, 32)
    t.ok((heard[0]?.message.groups.length ?? 0) < 32)
    t.ok((heard[0]?.bytes ?? 0) <= gossipBytesMax, `${heard[0]?.bytes} bytes`)
  },
)

t.test('an event of 256 KiB is published while the budget is otherwise unused', async t => {
  const withMetadata = 256 * 1024 + 4000
  const { clock, publisher, heard } = await setting({
    entryOf: index => entryAt(index, [1, 4, 5].includes(index) ? 100 : withMetadata),
  })
  for (const [at, waitMs] of [200, 200, 200, 5000, 200, 200].entries()) {
    publisher.committed(1, { from: at + 1, to: at + 1, term: 1 })
    await clock.advance(waitMs)
  }
  t.same(
    heard.map(({ message }) => indexesOf(message)),
    ['1:1', '1:2', '', '1:4', '1:5', '1:6'],
    'a second one must wait for the budget, but small events still pass',
  )
})

t.test('one entry larger than a message is told by its head', async t => {
  const { clock, publisher, heard } = await setting({ entryOf: index => entryAt(index, 900_000) })
  await clock.advance(1000)
  publisher.committed(1, { from: 1, to: 1, term: 1 })
  await clock.advance(6)
  t.same(heard[0]?.message, {
    clusterId: 'c1',
    heads: [{ partition: 1, term: 1, index: 1 }],
    groups: [],
    messages: [],
    sentTo: [hash32('b')],
  })
})

t.test('entries that do not join on to what waits replace it: a message holds no gap', async t => {
  const { clock, publisher, heard } = await setting()
  await clock.advance(1000)
  publisher.committed(1, { from: 1, to: 2, term: 1 })
  publisher.committed(1, { from: 7, to: 8, term: 3 })
  await clock.advance(6)
  t.equal(indexesOf(heard[0]?.message), '1:7+8')
  t.same(heard[0]?.message.heads, [{ partition: 1, term: 3, index: 8 }])
})

const wire = (n: number, bytes = 2): WireMessage => ({
  id: `m-${n}`,
  type: 'Look',
  data: JSON.stringify('x'.repeat(bytes - 2)),
  aggregate: null,
  timeMs: n,
})

t.test(
  'messages to queries travel with what was committed, in order, and say when they are sent',
  async t => {
    const { clock, publisher, heard } = await setting()
    await clock.advance(1000)
    const sent = [publisher.publish(wire(1)), publisher.publish(wire(2))]
    publisher.committed(1, { from: 1, to: 1, term: 2 })
    await clock.advance(6)
    t.same(await Promise.all(sent), [1, 1])
    t.equal(heard.length, 1)
    t.same(heard[0]?.message.messages, [wire(1), wire(2)])
    t.equal(indexesOf(heard[0]?.message), '1:1')
  },
)

t.test('many messages take many flushes, in order; too many are refused', async t => {
  const { clock, publisher, heard } = await setting()
  const size = limits.messageBytesMax
  const outcomes: (number | string)[] = []
  for (let n = 0; n < 40; n += 1) {
    void publisher.publish(wire(n, size)).then(
      peers => outcomes.push(peers),
      (error: { code: string }) => outcomes.push(error.code),
    )
  }
  await clock.advance(10_000)
  const refused = outcomes.filter(outcome => outcome === 'OVERLOADED').length
  const arrived = heard.flatMap(({ message }) => message.messages.map(({ id }) => id))
  t.ok(refused > 20 && arrived.length + refused === 40, `${refused} refused, ${arrived.length} arrived`)
  t.same(
    arrived,
    arrived.map((_, n) => `m-${n}`),
  )
  t.ok(heard.length >= arrived.length, `${heard.length} flushes`)
  t.ok(heard.every(({ bytes }) => bytes < 300 * 1024))
  // What was sent makes room.
  const late = publisher.publish(wire(99))
  await clock.advance(200)
  t.equal(await late, 1)
})

t.test('a publisher that stopped is silent', async t => {
  const { clock, publisher, heard } = await setting()
  publisher.committed(1, { from: 1, to: 1, term: 1 })
  publisher.stop()
  publisher.committed(1, { from: 2, to: 2, term: 1 })
  await clock.advance(1000)
  t.equal(heard.length, 0)
})

t.test('what waits when it stops is refused', async t => {
  const { publisher } = await setting()
  const waiting = publisher.publish(wire(1))
  publisher.stop()
  await t.rejects(waiting, { code: 'SHUTTING_DOWN' })
  await t.rejects(publisher.publish(wire(2)), { code: 'SHUTTING_DOWN' })
})

t.test('entries in damaged history are left out, and how far the partition is gets told', async t => {
  const { clock, publisher, heard } = await setting({
    entryOf() {
      throw new GlynError('STORE_CORRUPT', 'the block of the entries 1 to 9 is damaged')
    },
  })
  publisher.committed(1, { from: 1, to: 3, term: 1 })
  await clock.advance(1000)
  t.match(heard, [{ message: { heads: [{ partition: 1, index: 3 }], groups: [] } }])
})

t.test('any other failure to read entries is not hidden', async t => {
  const bug = new Error('a bug')
  const { clock, publisher } = await setting({
    entryOf() {
      throw bug
    },
  })
  publisher.committed(1, { from: 1, to: 1, term: 1 })
  await t.rejects(clock.advance(1000), bug)
})

t.test('a commit is published once, with the latest term, and no timer follows it', async t => {
  const { clock, publisher, heard, timers } = await setting()
  publisher.committed(1, { from: 1, to: 1, term: 1 })
  publisher.committed(1, { from: 2, to: 2, term: 2 })
  await clock.advance(1000)
  publisher.committed(2, { from: 1, to: 1, term: 1 })
  await clock.advance(1000)
  publisher.stop()
  publisher.committed(2, { from: 2, to: 2, term: 1 })
  t.same(
    heard.map(({ message }) => message.heads),
    [[{ partition: 1, term: 2, index: 2 }], [{ partition: 2, term: 1, index: 1 }]],
  )
  t.equal(timers(), 2)
})

t.test('a spent budget causes no reads, and refills with time', async t => {
  const { clock, publisher, heard, reads } = await setting({
    entryOf: index => entryAt(index, index === 1 ? 278_000 : 48_500),
  })
  for (const [at, waitMs] of [100, 1000, 100].entries()) {
    for (const partition of [1, 2]) publisher.committed(partition, { from: at + 1, to: at + 1, term: 1 })
    await clock.advance(waitMs)
  }
  t.same([heard.map(({ message }) => indexesOf(message)), reads()], [['1:1', '', '1:3'], 5])
})

t.test('a message to queries does not wait for the longer interval of commits', async t => {
  const { clock, publisher } = await setting({ isTold: () => true })
  const sentAt = n => publisher.publish(wire(n)).then(clock.now)
  const [first] = await Promise.all([sentAt(1), clock.advance(10)])
  const [second] = await Promise.all([sentAt(2), clock.advance(1000)])
  t.equal(second - first, 100)
})

t.test('a node that keeps publishing does not keep those that have stopped in the count', async t => {
  const { clock, publisher, heard } = await setting()
  for (const peerId of ['b', 'c', 'd', 'e']) publisher.received(peerId)
  await clock.advance(900)
  publisher.received('b')
  for (const index of [1, 2]) {
    publisher.committed(1, { from: index, to: index, term: 1 })
    await clock.advance(110)
  }
  t.equal(heard.length, 2)
})

t.test('after the last subscriber has left, commits are dropped, but messages still settle', async t => {
  const { clock, publisher, mesh, reads } = await setting()
  publisher.committed(1, { from: 1, to: 1, term: 1 })
  mesh.subscribers = () => []
  await clock.advance(1000)
  t.equal(reads(), 0)
  const failure = new Error('the mesh has stopped')
  mesh.publish = () => Promise.reject(failure)
  await Promise.all([t.rejects(publisher.publish(wire(1)), failure), clock.advance(1000)])
})

t.test('the queue counts the names of a message, and only while the message waits', async t => {
  const { clock, publisher, mesh } = await setting()
  mesh.publish = async () => ({ recipients: 1 })
  const message = { ...wire(1), aggregate: { type: 'counter', id: 'x'.repeat(400_000) } }
  const publish = () => publisher.publish(message).catch(({ code }) => code)
  for (const round of ['at first', 'after a flush']) {
    const outcomes = Promise.all([publish(), publish()])
    await clock.advance(1000)
    t.same(await outcomes, [1, 'OVERLOADED'], round)
  }
})

t.test('a message names the members that it is sent to, unless it carries a message to queries', async t => {
  for (const [isMember, hasMessage, expected] of [
    [true, false, [hash32('b')]],
    [false, false, undefined],
    [true, true, undefined],
  ]) {
    const { clock, publisher, heard } = await setting({ isMember: () => isMember })
    publisher.committed(3, { from: 5, to: 6, term: 2 })
    if (hasMessage)
      void publisher.publish({ id: 'm', type: 'Typing', data: '{}', aggregate: null, timeMs: 1 })
    await clock.advance(10)
    t.strictSame(
      heard.map(({ message }) => message.sentTo),
      [expected],
    )
  }
})
