// What a handler or a process has missed it is given with `backfill`: once, in order, and nothing that it had.
import t from 'tap'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { end, send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { checkpointPartKey } from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { findMissed } from '../../../src/readers/reactions/missed-events.ts'
import { createPartition } from './one-partition.ts'

type Wants = Partial<Parameters<typeof defineHandler>[0]> & { readonly backfill?: true | readonly string[] }

function setUp() {
  const partition = createPartition()
  const handled: string[] = []
  return {
    partition,
    /** Of this leader. */
    async lead(eventTypes: readonly string[] | undefined, wants: Wants = {}): Promise<readonly string[]> {
      handled.length = 0
      const filter = eventTypes === undefined ? {} : { eventTypes }
      const handle = ({ id }: { readonly id: string }): void => void handled.push(id.slice('order/'.length))
      const handler = defineHandler({ name: 'mail', ...wants, filter, handle })
      const { settle, reactions } = partition.lead({ handlers: [handler] })
      await settle()
      await reactions.drain()
      return [...handled]
    },
    happen: partition.happen,
  }
}

t.test('a type of events that a handler wants since later', async t => {
  const { lead, happen } = setUp()
  await lead(['Placed'])
  happen('a', 'Placed')
  happen('a', 'Paid')
  happen('b', 'Paid')
  t.same(await lead(['Placed']), ['a/1'])
  t.same(await lead(['Placed', 'Paid']), [], 'without backfill: from now on')
  happen('a', 'Paid')
  t.same(await lead(['Placed', 'Paid']), ['a/3'])
  const backfill = ['Paid']
  happen('c', 'Placed')
  t.same(await lead(['Placed', 'Paid'], { backfill }), ['a/2', 'b/1', 'c/1'], 'the missed ones come first')
  t.same(await lead(['Placed', 'Paid'], { backfill }), [], 'and once')
  happen('d', 'Paid')
  t.same(await lead(['Placed']), [], 'a node with the file of before passes over them')
  t.same(await lead(['Placed', 'Paid'], { backfill }), ['d/1'], 'and they are not lost')
  t.same(await lead(['Placed', 'Paid'], { backfill: true }), [], 'there is nothing before its beginning')
})

t.test('a file that is saved while it runs gets what it has missed, too', async t => {
  const partition = createPartition()
  const process = (eventTypes: readonly string[], backfill: readonly string[] = []) => ({
    file: 'p.ts',
    definition: defineProcess({
      name: 'p',
      filter: { eventTypes },
      backfill,
      emptyState: {},
      correlate: ({ aggregate: { id } }) => id,
      react: (_, { type, aggregate: { id } }) => [send('order', `${id}-told`, { type: `${type}Told` })],
    }),
  })
  const { reactions, settle } = partition.lead({ processes: [process(['Placed'])] })
  await settle()
  for (const type of ['Paid', 'Placed']) partition.happen('a', type)
  await settle()
  t.same(partition.eventsOf('a-told'), ['PlacedTold'])
  reactions.reloadProcess(process(['Placed', 'Paid'], ['Paid']))
  await settle()
  partition.happen('a', 'Paid')
  await settle()
  t.same(partition.eventsOf('a-told'), ['PlacedTold', 'PaidTold', 'PaidTold'])
  await reactions.drain()
})

t.test('what it was given does not come again after a crash a moment later', async t => {
  const { lead, happen, partition } = setUp()
  await lead(['Placed'])
  for (const type of ['Placed', 'Paid', 'Placed']) happen('a', type)
  await lead(['Placed'])
  happen('b', 'Placed')
  const handled: string[] = []
  const handler = defineHandler({
    name: 'mail',
    filter: { eventTypes: ['Placed', 'Paid'] },
    backfill: ['Paid'],
    handle: ({ id }) => void handled.push(id),
  })
  for (let leader = 0; leader < 2; leader += 1) await partition.lead({ handlers: [handler] }).settle(2)
  t.same(handled, ['order/a/2', 'order/b/1'])
})

t.test('what was there before a handler began', async t => {
  const { lead, happen } = setUp()
  for (const id of ['a', 'b']) happen(id)
  t.same(await lead(undefined), [])
  happen('c')
  t.same(await lead(undefined), ['c/1'])
  t.same(await lead(undefined, { backfill: ['Paid'] }), [])
  t.same(await lead(undefined, { backfill: true }), ['a/1', 'b/1'])
  t.same(await lead(undefined, { backfill: true }), [])
})

t.test('a handler of an earlier release, which has not written down what it reads', async t => {
  const { lead, happen, partition } = setUp()
  happen('a', 'Placed')
  happen('a', 'Paid')
  // Its first place, and the one that it has now.
  for (const [at, place] of [2, 4].entries()) {
    happen(`b${at}`, 'Placed')
    happen(`b${at}`, 'Paid')
    const command = { type: 'Checkpoint', data: { positions: { 'handler/mail': place } } }
    await lead(['None'], { name: 'other' })
    await partition.execute({
      aggregate: checkpointPartKey(1, 1),
      command,
      commandId: `c${at}`,
      metadata: {},
    })
  }
  const wanted = ['Placed', 'Paid']
  t.same(await lead(wanted, { backfill: ['Paid'] }), ['a/2', 'b0/2', 'b1/1', 'b1/2'])
  t.same(await lead(wanted, { backfill: true }), ['a/1'], 'from before its first place')
})

t.test(
  'a process is told of what it missed, and an instance that has ended is not started again',
  async t => {
    const partition = createPartition()
    const process = (eventTypes: readonly string[], backfill: readonly string[] = []) => ({
      file: null,
      definition: defineProcess({
        name: 'p',
        backfill,
        filter: { eventTypes },
        correlate: ({ aggregate: { id } }) => (id.endsWith('-told') ? null : id),
        emptyState: {},
        react: (_, event) =>
          event.type === 'Closed'
            ? [end()]
            : [send('order', `${event.aggregate.id}-told`, { type: event.type })],
        restartOn: ({ type }) => type === 'Paid',
      }),
    })
    const lead = async (hosted: ReturnType<typeof process>): Promise<void> => {
      const { settle, reactions } = partition.lead({ processes: [hosted] })
      await settle()
      await reactions.drain()
    }
    await lead(process(['Placed', 'Closed']))
    for (const id of ['a', 'b']) for (const type of ['Paid', 'Placed']) partition.happen(id, type)
    partition.happen('b', 'Closed')
    await lead(process(['Placed', 'Closed']))
    await lead(process(['Placed', 'Closed', 'Paid'], ['Paid']))
    t.same(partition.eventsOf('a-told'), ['Placed', 'Paid'])
    t.same(partition.eventsOf('b-told'), ['Placed'])
    partition.happen('b', 'Paid')
    await lead(process(['Placed', 'Closed', 'Paid'], ['Paid']))
    t.same(partition.eventsOf('b-told'), ['Placed', 'Paid'], 'a new event starts it')
  },
)

/** The reaction `r` wants A and B, began at index 2, and is at 6. */
const missedWith = (positions, backfill) =>
  findMissed({
    reaction: 'r',
    reads: { filter: { eventTypes: ['A', 'B'] }, backfill },
    positions,
    position: 6,
    began: 2,
    renamed: new Map(),
  })
const readings = (narrowFrom, wideFrom) => ({
  r: 6,
  'reads/r#1#[null,["A"]]': narrowFrom,
  'reads/r#2#[null,["A","B"]]': wideFrom,
})

for (const [what, positions, backfill, indexes] of [
  ['is not requested', readings(0, 4), [], undefined],
  [
    'follows a filter that read nothing',
    { ...readings(4, 4), 'reads/r#0#[null,["A","B"]]': 0 },
    true,
    undefined,
  ],
  ['has passed the gap', { ...readings(0, 4), 'filled/r#true': 4 }, true, undefined],
  ['has reached the position', { ...readings(8, 8), 'filled/r#true': 6 }, true, undefined],
  ['follows a partial one', { ...readings(0, 4), 'filled/r#["B"]': 2 }, true, [3, 4]],
  ['follows that of another reaction', { ...readings(0, 2), 'filled/s#true': 6 }, true, [1, 2]],
])
  t.test(`a backfill that ${what} reads ${indexes ? 'only the missed events' : 'nothing'}`, async t => {
    const { fill, notes } = missedWith(positions, backfill)
    const isMissed = index => fill.isMissed({ index, aggregateType: 'order', type: 'B' })
    t.strictSame([fill && [1, 2, 3, 4, 5, 6].filter(isMissed), notes], [indexes, {}])
  })

t.test('the first recorded filter counts from where the reaction began', async t => {
  const first = 'reads/r#1#[null,["A","B"]]'
  for (const backfill of [true, []]) t.strictSame(missedWith({ r: 6 }, backfill).notes, { [first]: 2 })
  t.strictSame(missedWith({}, ['B']).notes, { [first]: 6 })
})
