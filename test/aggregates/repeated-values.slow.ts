// A small input may repeat one text so often that its JSON would exhaust the memory. It is refused before it is encoded.
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t, { type Test } from 'tap'
import { createRefusals } from '../../src/aggregates/refusals.ts'
import { defineAggregate, defineProcess, reject, send } from '../../src/index.ts'
import { toResult } from '../../src/readers/activity/activity-result.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const text = 'x'.repeat(200_000)
const times = <Item>(length: number, item: Item): Item[] => Array(length).fill(item)
const tooLarge = { code: 'MESSAGE_TOO_LARGE' }

const mailing = defineAggregate({
  type: 'mailing',
  grouped: 'office',
  emptyState: [],
  snapshotEvery: 1,
  handle(_state, { type, data }, { group }) {
    if (type === 'ManyEvents') return times(1000, { type: 'Queued', data: { text } })
    if (type === 'OneEvent') return { type: 'Queued', data: times(1000, text) }
    if (type === 'Reject') return reject('no', 'it says no', times(data.copies, text))
    for (let sent = 0; sent < (data.count ?? 0); sent += 1) group.try('mailing', 'inner', data.inner)
    if (type === 'LargeInner') group.execute('mailing', 'inner', { type: 'Note', data: times(1000, text) })
    return { type: 'Noted', data: { copies: data.copies ?? 0 } }
  },
  apply: (_state, { data }) => times(data.copies, text),
})
const options = { aggregates: [mailing], partitions: 1 }

/** Fails unless `action` encodes far less than the 200 MB that each of these inputs amounts to. */
async function encodesLittle(t: Test, name: string, action: () => Promise<unknown>): Promise<void> {
  const { stringify, parse } = JSON
  let characters = 0
  JSON.stringify = (...args) => {
    const json = stringify(...args)
    characters += json?.length ?? 0
    return json
  }
  JSON.parse = (json, reviver) => {
    characters += json.length
    return parse(json, reviver)
  }
  try {
    await action()
  } finally {
    Object.assign(JSON, { stringify, parse })
  }
  t.ok(characters < 150e6, `${name}: ${characters} characters`)
}

t.test('the data, the events and the rejections of a command are added up first, also in a group', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const tried = (count: number, type: string, data = {}) => ({ count, inner: { type, data } })
    for (const [type, data, message] of [
      ['Note', times(1000, text), /^command Note has more than \d+ bytes; allowed: 2097152$/],
      ['ManyEvents', {}, /^mailing: ManyEvents yields more than \d+ bytes; allowed: 2097152$/],
      ['OneEvent', {}, /^mailing: OneEvent yields more than/],
      ['Reject', { copies: 1000 }, /^mailing: the rejection no has more than \d+ bytes; allowed: 1048576$/],
      ['LargeInner', {}, /^command Note has more than/],
      ['Try', tried(1, 'ManyEvents'), /^mailing: ManyEvents yields more than/],
      ['Try', tried(1000, 'Reject', { copies: 1 }), /rejections have \d+ bytes together; allowed: 16777216$/],
    ])
      await encodesLittle(t, type, () =>
        t.rejects(node.execute('mailing', 'm', { type, data }), { ...tooLarge, message }),
      )
    const many = { type: 'Try', data: tried(9000, 'Reject', { copies: 0 }) }
    t.match(await node.execute('mailing', 'm', many), { type: 'accepted' })
  }),
)

t.test('an append, a list of appends and a message are added up first', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const appendOf = (events: number) => ({
      aggregate: { type: 'mailing', id: 'm' },
      expectedSequence: 0,
      commandId: 'one',
      timeMs: 1,
      metadata: '{}',
      events: times(events, { type: 'Queued', version: 1, data: `"${text}"` }),
    })
    await encodesLittle(t, 'append', () => t.rejects(node.append([appendOf(1000)]), tooLarge))
    await encodesLittle(t, 'list', () =>
      t.rejects(node.append(times(200, appendOf(5))), { code: 'OVERLOADED' }),
    )
    const message = { type: 'Hint', data: times(1000, text) }
    await encodesLittle(t, 'message', () => t.rejects(node.publish(message), tooLarge))
  }),
)

for (const [sends, copies] of [
  [1000, 1],
  [10, 100],
])
  t.test(`a step with ${sends} commands is added up first`, t =>
    onVirtualTime(t, async world => {
      const fanOut = defineProcess({
        name: 'fan-out',
        filter: { aggregates: [mailing] },
        correlate: ({ aggregate }) => aggregate.id,
        emptyState: {},
        react: () => times(sends, send('mailing', 'copy', { type: 'Note', data: times(copies, text) })),
      })
      const node = await world.start('a', { ...options, processes: [fanOut] })
      await encodesLittle(t, 'step', async () => {
        await node.execute('mailing', 'm', { type: 'Note', data: {} })
        const isReported = async () => /more than \d+ bytes/.test(JSON.stringify(await node.status()))
        await world.until(isReported, 'status names the step')
      })
    }),
  )

t.test('the result of an activity is added up first', t =>
  encodesLittle(t, 'result', async () => {
    const commands = times(1000, send('mailing', 'm', { type: 'Note', data: { text } }))
    t.throws(() => toResult(commands, 'handle'), /handle returned more than \d+ bytes.* in pages/)
  }),
)

t.test('an oversized state is not encoded, and its aggregate keeps working', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    await encodesLittle(t, 'snapshot', async () => {
      t.match(await node.execute('mailing', 'm', { type: 'Note', data: { copies: 1000 } }), { sequence: 1 })
    })
    await encodesLittle(t, 'load', () => t.rejects(node.loadAggregate('mailing', 'm'), tooLarge))
    t.match(JSON.stringify(await node.status()), /its JSON would have more than 134217728 bytes/)
    t.match(await node.execute('mailing', 'm', { type: 'Note', data: {} }), { sequence: 2 })
  }),
)

t.test('a remembered refusal does not keep the rest of a long message in memory', async t => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc')
  function heapBytes(): number {
    collect()
    return getHeapStatistics().used_heap_size
  }
  const refusals = createRefusals({ clock: { wallTime: () => 0 }, aggregates: { get: () => undefined } })
  const before = heapBytes()
  for (let at = 0; at < 500; at += 1) {
    const envelope = {
      aggregate: { type: 'mailing', id: `m${at}` },
      commandId: 'c',
      command: { type: 'Send' },
    }
    refusals.note(envelope, { type: 'rejected', code: 'no', message: `${at}${text}` })
  }
  t.ok(heapBytes() - before < 20e6)
  t.equal(refusals.of({ type: 'mailing', id: 'm0' })[0].message.length, 1000)
})
