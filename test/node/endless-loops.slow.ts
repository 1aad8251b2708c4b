// Application code that loops is stopped and named. The real watchdog is in test/threads/watchdog.system.ts.
import t from 'tap'
import { z } from 'zod'
import { usersField } from '../../src/api/access/users-api.ts'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import { sentBy } from '../../src/core/access/user.ts'
import { partitionOf } from '../../src/core/partitions/partition-of.ts'
import { defineAggregate, defineProcess, defineUsers, send } from '../../src/index.ts'
import { checkNodeOptions } from '../../src/options/check-node-options.ts'
import { rules } from '../features/users/help-desk.ts'
import { provider } from '../features/users/served-users.ts'
import { counter } from '../support/counter.ts'
import { add, idIn, leaderOf, membersOf, settle, startMember } from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'
import { loop, type Stall, takes, watched } from '../support/virtual-watchdog.ts'

const partitions = 3
const limitMs = 10_000
const stopped = { code: 'AGGREGATE_FAILED', details: { stoppedAfterMs: limitMs } }

/** A command says in which function it loops. */
const loan = defineAggregate({
  type: 'loan',
  emptyState: { paid: 0, loopIn: '' },
  commands: {
    Pay: z.looseObject({}).refine(({ loopIn }) => loopIn !== 'schema' || loop()),
    Cancel: undefined,
  },
  handle(_state, { data }) {
    if (data.loopIn === 'handle') loop()
    if (data.takesMs !== undefined) takes(data.takesMs)
    return { type: 'Paid', data }
  },
  apply(state, { data }) {
    state.paid += 1
    if (data.loopIn === 'apply') loop()
    return { ...state, loopIn: data.loopIn ?? '' }
  },
})
const pay = (data: object = {}) => ({ type: 'Pay', data })
const looping = pay({ loopIn: 'handle' })

const start = (world: World, name: string, stalls: Stall[], options: object = {}) =>
  startMember(
    world,
    name,
    { aggregates: [loan, counter], partitions, ...options },
    {},
    watched(world, name, stalls),
  )

async function startThree(world: World, stalls: Stall[], options: object = {}) {
  for (const name of ['a', 'b', 'c']) await start(world, name, stalls, options)
  if (world.partsOf('a').logEngine === undefined) await settle(world)
  else await world.advance(30_000)
  return membersOf(world)
}

const logOf = (world: World): string => world.logs.join('\n')

async function findingsOf(node: GlynNode): Promise<{ problems: string; notes: string }> {
  const { problems, notes } = await node.status()
  return { problems: JSON.stringify(problems), notes: JSON.stringify(notes) }
}

function stallsAtMostOnce(t, stalls: readonly Stall[]): void {
  const nodes = stalls.map(({ node }) => node)
  t.ok(nodes.length > 0)
  t.strictSame(nodes, [...new Set(nodes)], 'no node is stalled twice')
}

for (const engine of ['raft', 'database'] as const) {
  t.test(`${engine}: a looping command stalls each node at most once, and the others go on`, t =>
    onVirtualTime(
      t,
      async world => {
        const stalls: Stall[] = []
        const nodes = await startThree(world, stalls)
        const leader = leaderOf(world, partitionOf({ type: 'loan', id: 'l' }, partitions))
        const entry = nodes.find(node => node !== leader)
        const sentMs = world.clock.now()
        let isOver = false
        const codes = new Set<string>()
        const client = (async () => {
          for (let retry = false; !isOver; retry = true) {
            await entry
              .execute('loan', 'l', looping, { commandId: 'c', retry })
              .catch(({ code }) => codes.add(code))
            await world.advance(500)
          }
        })()
        await world.advance(3 * limitMs)
        for (const partition of [1, 2, 3])
          t.match(await entry.execute('counter', idIn(partition, partitions), add(1), { timeoutMs: 1000 }), {
            type: 'accepted',
          })
        await world.advance(sentMs + 120_000 - world.clock.now())
        isOver = true
        await client
        stallsAtMostOnce(t, stalls)
        t.ok(codes.has('OUTCOME_UNKNOWN'))
        t.match(await entry.loadAggregate('loan', 'l'), { sequence: 0 })
        t.match(logOf(world), /aggregate loan "l": command Pay did not return within 10 s, and was stopped/)
        t.match(
          (await findingsOf(entry)).problems,
          /loan \\"l\\": command Pay blocked .* 10.0 s, and was stopped/,
        )
      },
      { engine },
    ),
  )

  t.test(`${engine}: a looping react parks its event, also across a restart`, t =>
    onVirtualTime(
      t,
      async world => {
        const stalls: Stall[] = []
        let isFixed = false
        const reminders = defineProcess({
          name: 'reminders',
          filter: { aggregateTypes: ['loan'] },
          correlate: ({ aggregate }) => aggregate.id,
          emptyState: {},
          react(_state, { data }) {
            if (data.loopIn === 'react' && !isFixed) loop()
            return [send(counter, 'sent', add(1))]
          },
        })
        const options = { processes: [reminders] }
        const [a] = await startThree(world, stalls, options)
        await a.execute('loan', 'bad', pay({ loopIn: 'react' }))
        await world.advance(3 * limitMs + 1000)
        await a.execute('loan', 'good', pay(), { timeoutMs: 1000 })
        await world.advance(limitMs)
        t.match(await a.loadAggregate('counter', 'sent'), { state: { total: 1 } })
        t.match(await a.processes.refused('reminders'), [
          {
            instance: 'bad',
            code: 'TIMEOUT',
            message: /process reminders "bad": event .*\(Paid\) did not return/,
          },
        ])
        stallsAtMostOnce(t, stalls)

        for (const name of ['a', 'b', 'c']) world.kill(name)
        const later: Stall[] = []
        await Promise.all(['a', 'b', 'c'].map(name => start(world, name, later, options)))
        await world.advance(60_000)
        t.strictSame(later, [])

        isFixed = true
        await world.nodes()[0].processes.retryRefused('reminders', { all: true })
        await world.advance(5000)
        t.match(await world.nodes()[0].loadAggregate('counter', 'sent'), { state: { total: 2 } })
      },
      { engine },
    ),
  )
}

const withSubject = {
  ...loan,
  subject: ({ data }, id) => (data.loopIn === 'subject' ? loop() : id),
  personal: { Paid: () => ({}) },
}
const withClaims = { ...loan, claims: ({ loopIn }) => (loopIn === 'claims' ? loop() : []) }

for (const [loopIn, definition] of Object.entries({
  schema: loan,
  handle: loan,
  apply: loan,
  subject: withSubject,
  claims: withClaims,
}))
  t.test(`a loop in ${loopIn} fails its command alone, and leaves the state as it was`, t =>
    onVirtualTime(t, async world => {
      const stalls: Stall[] = []
      const node = await start(world, 'a', stalls, { aggregates: [definition] })
      await node.execute('loan', 'l', pay())
      const [before, bad, after, other] = await Promise.allSettled([
        node.execute('loan', 'l', pay(), { timeoutMs: 60_000 }),
        node.execute('loan', 'l', pay({ loopIn }), { commandId: 'c' }),
        node.execute('loan', 'l', { type: 'Cancel', data: {} }, { timeoutMs: 60_000 }),
        node.execute('loan', 'other', pay(), { timeoutMs: 60_000 }),
      ])
      t.match(bad, { reason: stopped })
      t.match(
        [before, after, other],
        [{ value: { sequence: 2 } }, { value: { sequence: 3 } }, { value: { sequence: 1 } }],
      )
      t.match(await node.loadAggregate('loan', 'l'), { state: { paid: 3 } })
      await t.rejects(node.execute('loan', 'l', pay({ loopIn }), { commandId: 'c' }), stopped)
      t.equal(stalls.length, 1)
    }),
  )

t.test('repeats with new ids get a backoff that doubles, and a retry has an unknown outcome', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    const node = await start(world, 'a', stalls)
    for (const backoffMs of [30_000, 60_000]) {
      await t.rejects(node.execute('loan', 'l', looping, { commandId: `c-${backoffMs}` }), stopped)
      await world.advance(backoffMs - 1000)
      await t.rejects(node.execute('loan', 'l', pay()), {
        code: 'UNAVAILABLE',
        details: { retryAfterMs: 1000 },
      })
      await world.advance(1000)
    }
    await t.rejects(node.execute('loan', 'l', looping, { commandId: 'c-30000', retry: true }), {
      code: 'OUTCOME_UNKNOWN',
      message: /was stopped.*An earlier attempt/,
    })
    t.match(await node.execute('loan', 'l', pay()), { sequence: 1 })
    t.equal(stalls.length, 2)
  }),
)

t.test('the limit is a setting, which a timeout above the default extends, except for users', t =>
  onVirtualTime(t, async world => {
    const node = await start(world, 'a', [], { codeTimeoutMs: 2000 })
    const slow = pay({ takesMs: 15_000 })
    const atTwoSeconds = { details: { stoppedAfterMs: 2000 } }
    await t.rejects(node.execute('loan', 'l', slow, { commandId: 'c', timeoutMs: 10_000 }), atTwoSeconds)
    const user = { subject: 'ann', issuer: 'i', claims: {} }
    await t.rejects(node.execute('loan', 'ann', slow, { timeoutMs: 60_000, [sentBy]: user }), atTwoSeconds)
    await world.advance(10_000)
    t.match(await node.execute('loan', 'l', slow, { commandId: 'c', timeoutMs: 60_000 }), { sequence: 1 })
  }),
)

t.test('a limit of 0 turns the watchdog off, and the option is checked', t =>
  onVirtualTime(t, async world => {
    const node = await start(world, 'a', [], { codeTimeoutMs: 0 })
    await t.rejects(node.execute('loan', 'l', looping), { message: /this call is not watched/ })
    for (const codeTimeoutMs of [-1, 3600_001, Number.NaN, '5s'])
      t.throws(() => checkNodeOptions({ topic: 'bank', codeTimeoutMs }), { message: /^codeTimeoutMs is / })
  }),
)

t.test('a slow call is named', t =>
  onVirtualTime(t, async world => {
    const node = await start(world, 'a', [])
    await node.execute('loan', 'quick', pay({ takesMs: 300 }))
    await node.execute('loan', 'l', pay({ takesMs: 2000 }))
    t.match(logOf(world), /aggregate loan "l": command Pay blocked this node for 2 s/)
    t.notMatch(logOf(world), /"quick"/)
    t.match(await findingsOf(node), {
      problems: /^\[\]$/,
      notes: /loan \\"l\\": command Pay blocked .* 2.0 s/,
    })
    await world.advance(900_000)
    t.notMatch((await findingsOf(node)).notes, /loan/)
  }),
)

/** Stores three events of `l`, of which the second is `bad`, and restarts the node with other code. */
async function restartWith(world: World, stalls: Stall[], changes: object, options: object = {}) {
  const old = await start(world, 'a', stalls)
  for (const bad of [false, true, false]) await old.execute('loan', 'l', pay({ bad }))
  await world.stop('a')
  return await start(world, 'a', stalls, { aggregates: [{ ...loan, ...changes }], ...options })
}

for (const [misfit, changes] of Object.entries({
  'apply-failed': { apply: (state, { data }) => (data.bad ? loop() : state) },
  'upcast-failed': { upcast: { Paid: [data => (data.bad ? loop() : data)] } },
}))
  t.test(`a loop in a replay quarantines the aggregate as ${misfit}`, t =>
    onVirtualTime(t, async world => {
      const stalls: Stall[] = []
      const node = await restartWith(world, stalls, changes, { acceptMisfits: ['loan/Paid/v1'] })
      const details = { misfit, sequence: 2 }
      await t.rejects(node.loadAggregate('loan', 'l', { timeoutMs: 60_000 }), {
        code: 'AGGREGATE_QUARANTINED',
        details,
      })
      await world.advance(60_000)
      await t.rejects(node.execute('loan', 'l', pay()), { code: 'AGGREGATE_QUARANTINED' })
      await t.rejects(node.loadAggregate('loan', 'l', { at: 3 }), { code: 'AGGREGATE_FAILED', details })
      t.match(await node.loadAggregate('loan', 'l', { at: 1 }), { sequence: 1 })
      t.equal((await node.loadEvents('loan', 'l')).length, 3)
      t.match(await node.execute('loan', 'other', pay()), { sequence: 1 })
      t.match((await findingsOf(node)).problems, /loan\/l \(event 2, Paid v1\).*did not return/)
      // The release gate runs the upcaster once more, without `apply`.
      t.equal(stalls.length, misfit === 'upcast-failed' ? 2 : 1)
    }),
  )

t.test('the limit applies to each event of a replay', t =>
  onVirtualTime(t, async world => {
    const node = await restartWith(world, [], { apply: state => takes(6000) ?? state })
    t.match(await node.loadAggregate('loan', 'l', { timeoutMs: 60_000 }), { sequence: 3 })
  }),
)

t.test('an upcaster that loops refuses the release, and readers wait at its event', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    const versions: number[] = []
    const handler = {
      name: 'versions',
      startFrom: 'beginning',
      handle: ({ version }) => void versions.push(version),
    }
    const upcast = { Paid: [data => (data.bad ? loop() : data)] }
    const node = await restartWith(world, stalls, { upcast }, { handlers: [handler] })
    await world.advance(60_000)
    t.strictSame(versions, [2])
    t.match((await findingsOf(node)).problems, /the file of loan is refused.*did not return/)
    t.equal(stalls.length, 1)
  }),
)

for (const [what, options, stallsMax, problem] of [
  ['refuses the release at its first event', {}, 1, /the file of loan is refused.*did not return/],
  ['is tried once, if it is accepted', { acceptMisfits: ['loan/Paid/v1'] }, 1],
  [
    'is tried at two events for readers',
    { handlers: [{ name: 'all', startFrom: 'beginning', handle() {} }] },
    3,
    /cannot be read: .*did not return/,
  ],
])
  t.test(`an upcaster that always loops ${what}`, t =>
    onVirtualTime(t, async world => {
      const stalls: Stall[] = []
      const old = await start(world, 'a', stalls)
      for (let id = 0; id < 20; id += 1) await old.execute('loan', `l-${id}`, pay())
      await world.stop('a')
      const aggregates = [{ ...loan, upcast: { Paid: [loop] } }]
      const node = await start(world, 'a', stalls, { aggregates, ...options })
      await world.advance(300_000)
      t.ok(stalls.length > 0 && stalls.length <= stallsMax, `it has stalled the node ${stalls.length} times`)
      if (problem !== undefined) t.match((await findingsOf(node)).problems, problem)
      else t.notMatch((await findingsOf(node)).problems, /is refused/)
    }),
  )

t.test('a looping correlate parks its event', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    const reminders = defineProcess({
      name: 'reminders',
      correlate: ({ data }) => (data.loopIn === 'correlate' ? loop() : null),
      emptyState: {},
      react() {},
    })
    const node = await start(world, 'a', stalls, { processes: [reminders] })
    await node.execute('loan', 'l', pay({ loopIn: 'correlate' }), { timeoutMs: 60_000 })
    await world.advance(30_000)
    t.match(await node.processes.refused('reminders'), [{ message: /correlate at event .* did not return/ }])
    await world.stop('a')
    await start(world, 'a', stalls, { processes: [reminders] })
    await world.advance(30_000)
    t.equal(stalls.length, 1)
  }),
)

/** Starts a process manager on 20 stored events, of which `correlate` loops at those that `loopsAt` selects. */
async function correlateHistory(world: World, stalls: Stall[], loopsAt: (id: number) => boolean) {
  const old = await start(world, 'a', stalls)
  for (let id = 0; id < 20; id += 1) await old.execute('loan', `l-${id}`, pay({ id }))
  await world.stop('a')
  const reached = new Set<number>()
  const reminders = defineProcess({
    name: 'reminders',
    startFrom: 'beginning',
    correlate: ({ data }) => (loopsAt(data.id) ? loop() : String(data.id)),
    emptyState: {},
    react: (_state, { data }) => void reached.add(data.id),
  })
  return { node: await start(world, 'a', stalls, { processes: [reminders] }), reached }
}

t.test('a correlate that always loops gets a backoff that doubles', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    const { node } = await correlateHistory(world, stalls, () => true)
    await world.advance(25_000)
    t.equal(stalls.length, 4)
    await world.advance(400_000)
    t.equal(stalls.length, 7, 'it was tried again after 30 s, 60 s and 120 s')
    t.match((await findingsOf(node)).problems, /did not return within 10 s/)
  }),
)

t.test('the events that wait for the backoff of correlate are not parked', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    const { node, reached } = await correlateHistory(world, stalls, id => id < 6)
    await world.advance(600_000)
    const parked = await node.processes.refused('reminders')
    t.same(
      { stalls: stalls.length, parked: parked.length, reached: reached.size },
      { stalls: 6, parked: 6, reached: 14 },
    )
  }),
)

t.test('a react that always loops gets a backoff, and its other events wait for the fix', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    let isFixed = false
    const reached = new Set<string>()
    const reminders = defineProcess({
      name: 'reminders',
      correlate: ({ aggregate }) => aggregate.id,
      emptyState: {},
      react: (_state, { aggregate }) => void (isFixed ? reached.add(aggregate.id) : loop()),
    })
    const node = await start(world, 'a', stalls, { processes: [reminders] })
    await Promise.all(
      Array.from({ length: 20 }, (_, id) => node.execute('loan', `l-${id}`, pay(), { timeoutMs: 600_000 })),
    )
    await world.advance(100_000)
    t.equal(stalls.length, 5, 'it was tried again after 30 s')
    t.match((await findingsOf(node)).problems, /did not return within 10 s|was stopped/)
    isFixed = true
    await world.advance(200_000)
    t.same([(await node.processes.refused('reminders')).length, reached.size], [5, 15])
  }),
)

t.test('a command that loops for every id gets a backoff, and other commands continue', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    const node = await start(world, 'a', stalls)
    const codeOf = (id: string, command: object) =>
      node.execute('loan', id, command).then(
        ({ type }) => type,
        ({ code, details }) => `${code} ${details.retryAfterMs ?? 0}`,
      )
    for (const id of ['l-1', 'l-2', 'l-3', 'l-4']) t.equal(await codeOf(id, looping), 'AGGREGATE_FAILED 0')
    t.equal(await codeOf('l-5', looping), 'UNAVAILABLE 30000')
    await world.advance(30_000)
    t.equal(await codeOf('l-5', looping), 'AGGREGATE_FAILED 0')
    t.equal(await codeOf('l-6', looping), 'UNAVAILABLE 60000')
    t.equal(await codeOf('l-6', { type: 'Cancel', data: {} }), 'accepted')
    await world.advance(120_000)
    t.equal(await codeOf('good', pay()), 'accepted')
    t.equal(await codeOf('l-7', looping), 'AGGREGATE_FAILED 0')
    t.equal(await codeOf('good', pay()), 'accepted', 'a rare loop blocks no other id')
    t.equal(stalls.length, 6)
  }),
)

/** Sends a command every 100 ms for half a minute, with a limit of 1 s. Returns how many correct commands were refused. */
async function sendMixed(world: World, stalls: Stall[], loopingIdAt: (turn: number) => string | undefined) {
  const node = await start(world, 'a', stalls, { codeTimeoutMs: 1000 })
  const endMs = world.clock.now() + 30_000
  let refused = 0
  for (let turn = 0; world.clock.now() < endMs; turn += 1) {
    const id = loopingIdAt(turn)
    const stopsBefore = stalls.length
    await node.execute('loan', id ?? `good-${turn}`, id === undefined ? pay() : looping).catch(() => {
      if (id === undefined) refused += 1
    })
    await world.advance(stalls.length > stopsBefore ? 1100 : 100)
  }
  return refused
}

for (const [what, loopingIdAt] of Object.entries({
  'two ids that are stopped once': turn => ({ 5: 'bad-1', 10: 'bad-2' })[turn],
  'three ids that keep coming in a row': turn => (turn % 10 < 3 ? `bad-${turn % 10}` : undefined),
  'a new id every three seconds': turn => (turn % 20 === 0 ? `bad-${turn}` : undefined),
}))
  t.test(`a loop for ${what} refuses no other id`, t =>
    onVirtualTime(t, async world => {
      const stalls: Stall[] = []
      t.equal(await sendMixed(world, stalls, loopingIdAt), 0)
      t.ok(stalls.length >= 2)
    }),
  )

t.test('a loop for every second id cannot keep the node frozen', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    await sendMixed(world, stalls, turn => (turn % 2 === 0 ? `bad-${turn}` : undefined))
    t.ok(stalls.length <= 15, `it was frozen for ${stalls.length} of 30 s`)
  }),
)

t.test('an apply that loops in many replays gets a backoff, which quarantines nothing', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    const old = await start(world, 'a', stalls)
    const bad = ['l-1', 'l-2', 'l-3', 'l-4']
    for (const id of [...bad, 'good']) await old.execute('loan', id, pay({ bad: id !== 'good' }))
    await world.stop('a')
    const apply = (state, { data }) => (data.bad ? loop() : state)
    const node = await start(world, 'a', stalls, { aggregates: [{ ...loan, apply }] })
    const load = (id: string) => node.loadAggregate('loan', id, { timeoutMs: 20_000 })
    for (const id of bad) await t.rejects(load(id), { code: 'AGGREGATE_QUARANTINED' })
    await t.rejects(load('good'), {
      code: 'UNAVAILABLE',
      message: /the same code for other ids did not return/,
    })
    await world.advance(30_000)
    t.match(await load('good'), { sequence: 1 })
  }),
)

/** Starts a node whose `may` loops for names with `mallory`, and whose condition loops for `trudy`. */
async function startWithLoopingRules(world: World, stalls: Stall[]) {
  const users = defineUsers({
    jwt: { ...rules.jwt, jwks: { keys: [provider.jwk] } },
    may({ sub }, allow) {
      if (sub.startsWith('mallory')) loop()
      return [
        allow.load(
          loan,
          allow.idsWhere(loan, () => sub !== 'trudy' || loop()),
        ),
      ]
    },
  })
  const node = await start(world, 'a', stalls, { users })
  return async function rightsOf(sub: string, id = 'l') {
    await world.advance(limitMs + 1000)
    await node.execute('loan', id, pay())
    const exp = world.clock.wallTime() / 1000 + 3600
    const session = await world.outside(async () =>
      node[usersField].sessionOf(await provider.sign({ sub, exp })),
    )
    return await session.rightsFor({ verb: 'load', about: { type: 'loan', id } })
  }
}

t.test('rules that loop for a few users refuse no other, and get a backoff if they loop for all', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    const rightsOf = await startWithLoopingRules(world, stalls)
    const failed = { code: 'PLUGIN_FAILED', message: /was stopped/ }
    for (const user of [1, 2, 3]) await t.rejects(rightsOf(`mallory-${user}`), failed)
    t.equal((await rightsOf('ann')).length, 1)
    await world.advance(60_000)
    for (const user of [4, 5, 6, 7]) await t.rejects(rightsOf(`mallory-${user}`), failed)
    await t.rejects(rightsOf('mallory-8'), { code: 'PLUGIN_FAILED', message: /the same code for other ids/ })
    t.equal(stalls.length, 7)
    await world.advance(30_000)
    t.equal((await rightsOf('bob')).length, 1)
  }),
)

t.test('a condition that loops for every aggregate gets a backoff', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    const rightsOf = await startWithLoopingRules(world, stalls)
    for (let id = 0; id < 12; id += 1) t.strictSame(await rightsOf('trudy', `l-${id}`), [])
    t.equal(stalls.length, 5, 'it was tried again after 30 s')
  }),
)

t.test('looping rules refuse only their user', t =>
  onVirtualTime(t, async world => {
    const stalls: Stall[] = []
    const rightsOf = await startWithLoopingRules(world, stalls)
    for (const _ of [1, 2])
      await t.rejects(rightsOf('mallory'), {
        code: 'PLUGIN_FAILED',
        message: /users "mallory": claims or may/,
      })
    for (const _ of [1, 2]) t.strictSame(await rightsOf('trudy'), [])
    t.equal((await rightsOf('ann')).length, 1)
    t.match(logOf(world), /users "trudy": the condition on loan\/l did not return/)
    t.equal(stalls.length, 2)
  }),
)
