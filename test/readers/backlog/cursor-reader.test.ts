// When a cursor with a backlog waits, and when it does not.
import t from 'tap'
import { createBacklogCommands } from '../../../src/readers/reactions/cursor/backlog-commands.ts'
import { CursorReader } from '../../../src/readers/reactions/cursor/cursor-reader.ts'
import { ReadWindow } from '../../../src/readers/reactions/cursor/read-window.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { createPromptClock } from '../reactions/one-partition.ts'
import { plainEnvironment } from '../reactions/plain-environment.ts'

function setUp(head: number, kind: object = { sendsCommands: true }) {
  const log = { head }
  const waits: string[] = []
  const window = new ReadWindow(0, {})
  const environment = {
    ...plainEnvironment,
    clock: createPromptClock(),
    renamed: new Map(),
    budget: { nextPage: async urgency => void waits.push(urgency) },
    backlogCommands: { admit: async () => () => {} },
    store: {
      readPartition: async (_, { afterIndex, limit }) => ({ events: [], throughIndex: afterIndex + limit }),
    },
  }
  const reaction = { ...kind, filter: () => ({ eventTypes: ['Ordered'] }) }
  const reader = new CursorReader(
    { reaction, partition: 1, environment, commitIndex: () => log.head },
    { window, canRead: () => true, take: () => window.advance(false) },
  )
  async function readPages(count: number) {
    for (let page = 0; page < count; page += 1) await reader.readPage()
    return waits.splice(0)
  }
  return { reader, readPages, log, window, environment }
}

t.test('a cursor near the head waits for nothing', async t => {
  const { reader, readPages } = setUp(200)
  t.strictSame(await readPages(1), [])
  t.equal(reader.admit({ index: 1 }), undefined)
})

t.test('a cursor goes first until it has reached the awaited index', async t => {
  const { reader, readPages } = setUp(10_000)
  reader.awaitedThrough(200)
  t.strictSame(await readPages(3), ['awaited', 'awaited', 'background'])
})

t.test('keeping pace is free, but not making up for a pause', async t => {
  const { reader, readPages, log, environment } = setUp(10_000)
  await readPages(1)
  log.head += 600
  t.strictSame(await readPages(3), [])
  t.strictSame(await readPages(1), ['background'])
  await environment.clock.advance(5000)
  log.head += 600
  t.strictSame(await readPages(1), ['background'])

  reader.declined(2)
  t.strictSame(
    [1, 2, 3].map(index => reader.admit({ index }) === undefined),
    [true, true, false],
  )
})

t.test('each row of a handler with a backlog waits for the next turn, unless it keeps pace', async t => {
  const { reader, readPages } = setUp(10_000, {})
  await readPages(1)
  let hasTurned = false
  setImmediate(() => (hasTurned = true))
  await reader.admit({ index: 1 })
  t.ok(hasTurned)
  reader.declined(500)
  t.ok(Array.from({ length: 500 }, () => reader.admit({ index: 1 })).every(wait => wait === undefined))
})

t.test('a page is read again if an event type was renamed during the read', async t => {
  const { reader, window, environment } = setUp(200)
  const reading = reader.readPage()
  environment.renamed.set('order', new Map([['Placed', ['Ordered']]]))
  await reading
  t.equal(window.readIndex, 0)
  await reader.readPage()
  t.equal(window.readIndex, 200)
})

t.test('rows of a backlog that hang do not block the others', async t => {
  const clock = createManualClock()
  const commands = createBacklogCommands(clock, { subscribe: () => ({}) })
  let admitted = 0
  for (let row = 0; row < 14; row += 1) void commands.admit('background').then(() => (admitted += 1))
  await clock.advance(10)
  t.equal(admitted, 8)
  await clock.advance(60)
  t.equal(admitted, 14)
})
