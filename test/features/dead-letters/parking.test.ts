// A handler that parks: an event that it fails at holds up its aggregate, and nothing else, until somebody has decided.
import t from 'tap'
import type { CommandEnvelope } from '../../../src/core/aggregate/command.ts'
import type { Outcome } from '../../../src/core/aggregate/outcome.ts'
import { GlynError } from '../../../src/core/errors.ts'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import { silentLog } from '../../../src/core/log.ts'
import {
  changeParked,
  createParkedEvents,
  type ParkedChange,
  parkedKey,
  parkedMax,
  parseParkedListId,
  type StoredParkedEvent,
} from '../../../src/readers/dead-letters/parked-events.ts'
import { defineHandler, normalizeHandler } from '../../../src/readers/handler/define-handler.ts'
import { handlerReaction } from '../../../src/readers/handler/handler-reaction.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { processReactions } from '../../../src/readers/process/process-reactions.ts'
import { createCursor } from '../../../src/readers/reactions/cursor/cursor.ts'
import type { Reaction, ReactionEnvironment } from '../../../src/readers/reactions/reaction.ts'
import { restoresIn } from '../../../src/readers/reactions/restores.ts'
import { WorkMeter } from '../../../src/time/work-meter.ts'
import { createPartition, createPromptClock } from '../../readers/reactions/one-partition.ts'
import { plainEnvironment } from '../../readers/reactions/plain-environment.ts'

/** `a1 b1 a2`: events of the aggregates a and b, an entry each. */
const historyOf = (text: string): StoredEvent[] =>
  text.split(' ').map((name, place) => ({
    partition: 3,
    index: place + 1,
    offset: 0,
    aggregateType: 'order',
    aggregateId: name.slice(0, 1),
    sequence: Number(name.slice(1)),
    type: 'Placed',
    version: 1,
    data: '{}',
    metadata: '{}',
    commandId: `c-${place}`,
    timeMs: place,
  }))

interface Facts {
  rows: StoredEvent[]
  parked: readonly StoredParkedEvent[]
  readonly bad: Set<string>
  readonly handled: string[]
}

/** The next leader gets the facts of the one before. */
function lead(facts: Facts, position = 0, more: Partial<Reaction> = {}) {
  const clock = createPromptClock()
  const over = new AbortController()
  const environment = {
    ...plainEnvironment,
    clock,
    budget: { async nextPage() {} },
    log: silentLog,
    store: {
      readPartition(_partition, { afterIndex, throughIndex, limit }) {
        const found = facts.rows.filter(({ index }) => index > afterIndex && index <= throughIndex)
        return { events: found.slice(0, limit), throughIndex: found[limit - 1]?.index ?? throughIndex }
      },
      readAggregate: ({ id }, { fromSequence, limit }) =>
        facts.rows
          .filter(({ aggregateId, sequence }) => aggregateId === id && sequence >= fromSequence)
          .slice(0, limit),
    },
    load: async () => ({ state: facts.parked, sequence: 0 }),
    async execute(_partition, { command: { data } }) {
      facts.parked = changeParked(facts.parked, data as ParkedChange)
      return {} as Outcome
    },
  } as Partial<ReactionEnvironment> as ReactionEnvironment
  const handler = normalizeHandler({
    name: 'mail',
    onError: 'park',
    attempts: 3,
    handle({ aggregate, sequence }: EventEnvelope) {
      const name = `${aggregate.id}${sequence}`
      if (facts.bad.has(name)) throw new Error(`550 no mailbox ${name}`)
      facts.handled.push(name)
    },
  })
  const positions: number[] = []
  const cursor = createCursor({
    reaction: Object.assign(
      handlerReaction(
        () => handler,
        async ({ event }) => void (await handler.handle(event, {} as never)),
        { ...plainEnvironment, renamed: new Map() },
        { gateOf: () => ({}), handlerCalls: { running: 0 } },
      ),
      more,
    ),
    partition: 3,
    restores: restoresIn([]),
    environment,
    parked: createParkedEvents({ environment, listId: { owner: 'handler/mail', partition: 3 }, term: 1 }),
    position,
    commitIndex: () => facts.rows.at(-1)?.index ?? 0,
    signal: over.signal,
    onProgress: index => void positions.push(index),
  })
  cursor.advance()
  const settle = async (ms = 0): Promise<string> => {
    await clock.advance(ms)
    for (let turn = 0; turn < 30; turn += 1) await new Promise<void>(resolve => void setImmediate(resolve))
    return facts.handled.splice(0).join(' ')
  }
  return { cursor, settle, positions, over }
}

const factsOf = (text: string, bad: readonly string[] = []): Facts => ({
  rows: historyOf(text),
  parked: [],
  bad: new Set(bad),
  handled: [],
})

t.test('one bad address holds up its own aggregate, and is parked after its attempts', async t => {
  const facts = factsOf('a1 b1 c1 b2 a2', ['b1'])
  const { cursor, settle, positions } = lead(facts)
  t.equal(await settle(), 'a1 c1 a2', 'the others go on at once')
  t.match(cursor.status(), { state: 'retrying', position: 1, parked: 0 })
  t.equal(await settle(100), '')
  t.equal(facts.parked.length, 0)
  t.equal(await settle(200), '', 'what comes after it in its aggregate is held back')
  t.match(await cursor.parked(), [
    { event: 'order/b/1', attempts: 3, message: '550 no mailbox b1', state: 'parked' },
  ])
  t.match(cursor.status(), { state: 'running', position: 5, parked: 1 })
  t.equal(positions.at(-1), 5)

  facts.rows = historyOf('a1 b1 c1 b2 a2 b3 c2')
  cursor.advance()
  t.equal(await settle(), 'c2', 'later ones, too')
  const isB1 = ({ event }: { readonly event: string }): boolean => event === 'order/b/1'
  t.equal(await cursor.handleParked('retry', isB1), 1)
  t.equal(await settle(), '')
  t.match(await cursor.parked(), [{ event: 'order/b/1', attempts: 4, state: 'parked' }], 'it fails once more')
  facts.bad.clear()
  t.equal(await cursor.handleParked('retry', isB1), 1)
  t.equal(await settle(), 'b1 b2 b3', 'in order')
  t.strictSame(await cursor.parked(), [])
  facts.rows = historyOf('a1 b1 c1 b2 a2 b3 c2 b4')
  cursor.advance()
  t.equal(await settle(), 'b4')
})

t.test('an event that people see in a list can be retried, also before it is parked', async t => {
  const facts = factsOf('b1 b2', ['b1'])
  const listed = Promise.withResolvers<void>()
  const { cursor, settle } = lead(facts, 0, { afterFailure: () => 'park', onPark: () => listed.promise })
  await settle()
  t.equal(facts.parked.length, 0)
  facts.bad.clear()
  const retried = cursor.handleParked('retry', () => true)
  await settle()
  listed.resolve()
  t.equal(await retried, 1)
  t.equal(await settle(), 'b1 b2')
})

t.test('what is given up is never handled, and the next leader goes on with the list', async t => {
  const facts = factsOf('a1 b1 b2 c1', ['b1'])
  const first = lead(facts)
  await first.settle()
  await first.settle(100)
  await first.settle(200)
  t.equal(facts.parked.length, 1)
  first.over.abort()
  const second = lead(facts, 1)
  t.equal(await second.settle(), 'c1', 'what was held back stays so, from an earlier place')
  t.equal(await second.cursor.handleParked('drop', () => true), 1)
  t.equal(await second.settle(), 'b2')
  t.strictSame(facts.parked, [])
})

t.test('a new version has what was parked handed to it, and what was held back', async t => {
  for (const { startFrom, handled } of [
    { startFrom: 'now', handled: 'a1 a2 a3 c1' },
    { startFrom: 'beginning', handled: 'a1 b1 a2 a3 c1' },
  ] as const) {
    const world = createPartition()
    for (const id of ['a', 'b', 'a', 'a']) world.happen(id)
    const told: string[] = []
    const lead = (version: number) => {
      const mail = defineHandler({
        name: 'mail',
        version,
        startFrom: version === 1 ? 'beginning' : startFrom,
        onError: 'park',
        attempts: 1,
        handle({ aggregate: { id }, sequence }) {
          if (version === 1 && id === 'a') throw new Error('550 no mailbox')
          told.push(`${id}${sequence}`)
        },
      })
      return world.lead({ handlers: [mail] })
    }
    const first = lead(1)
    await first.settle()
    t.strictSame(told.splice(0), ['b1'])
    t.match(first.reactions.status(), [{ parked: 1 }])
    await first.reactions.close()

    const second = lead(2)
    world.happen('c')
    await second.settle()
    t.equal(told.join(' '), handled, startFrom)
    t.match(second.reactions.status(), [{ parked: 0, state: 'running' }])
    await second.reactions.close()
  }
})

t.test('nothing is parked when there is no room', async t => {
  const facts = factsOf('a1 b1 a2', ['a1'])
  const [one] = facts.rows
  facts.parked = Array.from({ length: parkedMax }, (_, place) => ({
    aggregate: { type: 'order', id: `x${place}` },
    event: `order/x${place}/1`,
    type: 'Placed',
    sequence: 1,
    attempts: 3,
    message: 'no',
    time: '',
    state: 'parked' as const,
  }))
  t.equal(one?.aggregateId, 'a')
  const full = lead(facts)
  await full.settle()
  await full.settle(100)
  await full.settle(200)
  t.match(full.cursor.status(), {
    state: 'retrying',
    parked: parkedMax,
    lastError: { message: /which is the limit/ },
  })
  facts.bad.clear()
  t.equal(await full.settle(400), 'a1 a2')
})

t.test('an instance is put aside at its last attempt', async t => {
  const sent: string[] = []
  const environment = {
    ...plainEnvironment,
    async send({ command: { type } }: CommandEnvelope) {
      sent.push(type)
      if (type === 'React') throw new GlynError('AGGREGATE_FAILED', 'react threw')
      return { type: 'accepted', events: [{ data: { input: { type: 'event' } } }] }
    },
  } as unknown as ReactionEnvironment
  const process = defineProcess({
    name: 'p',
    attempts: 2,
    emptyState: {},
    correlate: () => 'i',
    react: () => undefined,
  })
  const meter = new WorkMeter({ now: () => 0 })
  const [input] = processReactions(
    { process, environment, meter, onPassedOver() {}, ageOf() {} },
    {} as never,
  )
  const [row] = historyOf('a1')
  const perform = async (attempt: number): Promise<void> => {
    const context = { partition: 3, signal: new AbortController().signal, attempt, restore: undefined }
    if (row !== undefined) await input?.perform(row, context)
  }
  await t.rejects(perform(1), { code: 'AGGREGATE_FAILED' }, 'each event has its attempts')
  t.notOk(sent.includes('PutAside'))
  await perform(4)
  t.equal(sent.at(-1), 'PutAside')
})

t.test('lists of consumers keep the names of earlier releases, and no other owner can take one', async t => {
  for (const [owner, id] of [
    ['consumer/mail/2', 'mail/2/7'],
    ['handler/mail', 'handler/mail#7'],
    ['process/welcome/in', 'process/welcome/in#7'],
  ] as const) {
    t.equal(parkedKey({ owner, partition: 7 }).id, id)
    t.strictSame(parseParkedListId(id), { owner, partition: 7 })
  }
})
