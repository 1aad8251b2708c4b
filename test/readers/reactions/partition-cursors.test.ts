// Where the reactions of a partition start, and how they follow reloads. The step `log` writes a checkpoint.

import t from 'tap'
import { emptyCheckpoint } from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { createCheckpointer } from '../../../src/readers/reactions/checkpoint/checkpointer.ts'
import { lastFilterOf } from '../../../src/readers/reactions/missed-events.ts'
import { processKeys } from '../../../src/readers/reactions/names.ts'
import { createPartitionCursors } from '../../../src/readers/reactions/partition/partition-cursors.ts'
import { scriptedCursor } from './scripted-cursor.ts'

const key = 'handler/mail'
const names = { kind: 'handler', name: 'mail', stored: 'mail' }
const known = { [key]: 1, [`reads/${key}#1#[null,null]`]: 0 }
const reading = (eventTypes, backfill = []) => ({ reads: { filter: { eventTypes }, backfill } })

/** A new leader of a partition with the events a1 and a2. */
function lead(positions = {}, { lastFromBackup, ...options } = {}) {
  const world = scriptedCursor({ history: 'a a', create: init => init, ...options })
  const { reaction, ...init } = world.cursor
  const readers = new Set()
  const subscribe = reader => {
    readers.add(reader)
    return { dueIndex: init.commitIndex, skip: index => index, close: () => readers.delete(reader) }
  }
  const checkpointer = createCheckpointer({
    ...init,
    environment: { ...init.environment, execute: () => world.step('log') },
    known: { state: { ...emptyCheckpoint(), positions }, part: 1, sequence: 0, lastPart: 1 },
  })
  const cursors = createPartitionCursors({
    ...init,
    positions,
    checkpointer,
    firstIndex: 2,
    firstSeen: { indexOf: () => 2, settle: () => false },
    restores: { ...init.restores, lastFromBackup },
    routes: { subscribe },
    isEnding: () => init.signal.aborted,
  })
  world.cursor = {
    receive(range) {
      for (const reader of readers) reader.deliver(range)
    },
  }
  async function load(fields) {
    cursors.refresh([{ ...reaction, names, startFrom: 'beginning', ...fields }])
    await world.after()
  }
  return { ...world, reaction, readers, cursors, load, positions: checkpointer.positions }
}

const parts = processKeys('billing')
const restored = { lastFromBackup: { index: 2, timeMs: 5 } }
for (const [what, positions, fields, steps, recorded] of [
  ['starts from the beginning', {}, reading(), 'read a1 a2', { [key]: 2 }],
  ['starts from now', {}, { startFrom: 'now' }, 'log', { [key]: 2 }],
  ['has a position', known, { startFrom: 'now', ...reading() }, 'read a2', { [key]: 2 }],
  ['was started by an earlier release', { [key]: 1 }, reading(), 'read a2', { [key]: 2 }],
  ['follows another', { [parts.out]: 2 }, { key: parts.unlisted }, '', { [parts.unlisted]: 2 }],
  [
    'has a new filter',
    known,
    reading(['Placed']),
    'log read a2',
    { [`reads/${key}#2#[null,["Placed"]]`]: 1 },
  ],
  [
    'has a new name',
    known,
    { names: { ...names, name: 'sms' } },
    'log read a2',
    { 'formerly/handler/sms/mail': 1 },
  ],
  [
    'was renamed earlier',
    { ...known, 'formerly/handler/sms/mail': 1 },
    { names: { ...names, name: 'sms' } },
    'read a2',
    { [key]: 2 },
  ],
  ['is a restored activity', known, { isActivity: true }, 'log read', { 'pause/mail/state': 1 }],
  [
    'was resumed after the restore',
    { ...known, 'pause/mail/restore': 5 },
    { isActivity: true },
    'read a2',
    { [key]: 2 },
  ],
])
  t.test(`a reaction that ${what} first stores only what the next leader needs`, async t => {
    const world = lead(positions, restored)
    await world.load(fields)
    await world.load(fields)
    t.equal(world.steps.join(' '), steps)
    t.hasStrict(world.positions(), recorded)
  })

const interruptions = [
  ['the end of the leadership', world => world.abort(), 0],
  ['the removal of its file', world => void world.cursors.unload([key]), 0],
  ['a reload that is reverted', world => world.load(reading(['Paid'])).then(() => world.load(reading())), 1],
]
for (const [what, interrupt, routes] of interruptions) {
  t.test(`${what} during the first checkpoint leaves ${routes} cursors`, async t => {
    const world = lead()
    world.hold('log')
    await world.load({ startFrom: 'now', ...reading() })
    t.equal(world.cursors.lastReader(), undefined, 'no event may be removed until the position is known')
    await interrupt(world)
    await world.release('log')
    t.equal(world.readers.size, routes)
  })

  t.test(`${what} while a reload waits for a call leaves ${routes} cursors`, async t => {
    const world = lead()
    world.hold('a1')
    await world.load(reading())
    await world.load(reading(['Placed']))
    await interrupt(world)
    await world.release('a1')
    t.same([world.readers.size, world.calls()], [routes, routes === 0 ? 'a1' : 'a1 a2'])
  })
}

t.test('a reload keeps the cursor of an unchanged reaction, and the last of two reloads counts', async t => {
  const world = lead()
  await world.load(reading())
  const cursor = world.cursors.get(key)
  await world.load(reading())
  t.equal(world.cursors.get(key), cursor)
  await Promise.all([world.load(reading(['Paid'])), world.load(reading())])
  t.strictSame(lastFilterOf(world.positions(), key), {})
})

t.test('a reaction does not start if the leadership ends while it opens', async t => {
  const world = lead(known)
  await Promise.all([world.load(), world.abort()])
  t.equal(world.readers.size, 0)
})

t.test('a refresh continues a reaction that is no longer held', async t => {
  const world = lead()
  let isHeld = true
  const load = () => world.load({ isHeld: () => isHeld })
  world.hold('a1')
  await load()
  isHeld = false
  await load()
  isHeld = true
  await world.release('a1')
  t.equal(world.calls(), 'a1')
  isHeld = false
  await load()
  t.equal(world.calls(), 'a1 a2')
})

t.test('a stand-in is unloaded and loaded with its handler, and ends at the hand-over', async t => {
  const world = lead({ [key]: 2, 'handler/old': 0, [`instead/${key}#handler/old`]: 2 })
  const load = () => world.load({ insteadOf: () => ({ ...world.reaction, key: 'handler/old' }) })
  world.hold('a1')
  await load()
  await load()
  t.same([world.readers.size, world.cursors.lastReader()], [2, { name: 'handler old', position: 0 }])
  await Promise.all([world.cursors.unload([key]), world.release('a1')])
  t.equal(world.calls(), 'a1')
  await load()
  await world.commit('b')
  t.same([world.calls(), world.cursors.lastReader()], ['a1 a2 b1', { name: null, position: 3 }])
  t.equal(world.count('read'), 2, 'a new event needs no read')
})

t.test('an unconfirmed server pauses handlers, but not process managers', async t => {
  const world = lead({}, { environment: { isServerUnconfirmed: () => true } })
  await world.load()
  t.same([world.calls(), world.cursors.get(key).status().pausedBy], ['', 'restore'])
  await world.load({ key: 'process/mail/in', names: { ...names, kind: 'process' }, isRepeatable: true })
  await world.after(1000)
  t.same([world.calls(), world.count('log')], ['a1 a2', 0])
})

t.test('a backfill records its own progress, and never moves the position back', async t => {
  const world = lead({ [key]: 2, [`reads/${key}#1#[null,null]`]: 2 })
  world.hold('a2')
  await world.load(reading(undefined, true))
  t.hasStrict(world.positions(), { [key]: 2, [`filled/${key}#true`]: 1 })
})

t.test('the checkpoint keeps the first filter and the last 19', async t => {
  const world = lead()
  for (let version = 1; version <= 22; version += 1) await world.load(reading([`Type${version}`]))
  const numbers = Object.keys(world.positions()).flatMap(text => text.split('#')[1] ?? [])
  t.same([numbers.length, ...numbers.slice(0, 2)], [20, '1', '4'])
})

t.test('a commit starts a timer only while there are cursors and the leadership lasts', async t => {
  const world = lead({ [key]: 2 })
  const timers = []
  for (const step of [world.after, world.load, world.abort]) {
    await step()
    world.cursors.committed()
    timers.push(world.timers.size)
  }
  t.same(timers, [0, 1, 0])
})
