import t from 'tap'
import { describeProblems } from '../../src/api/status/describe-problems.ts'
import { emptyClusterState } from '../../src/cluster/cluster-state.ts'
import { GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { mergeProblems } from '../../src/diagnosis/cluster-problems.ts'
import { createMemberPoller, type MemberReport } from '../../src/diagnosis/member-poller.ts'
import { createProblemWatch } from '../../src/diagnosis/problem-watch.ts'
import type { RpcHandler } from '../../src/mesh/rpc.ts'
import { unsupportedMethod } from '../../src/mesh/unsupported-method.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { counter } from '../support/counter.ts'
import { startingWith } from '../support/starting-with.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'
import { memberCallsOn } from './member-calls.ts'
import { archiving, query, sources, stateOf, node as storedNode } from './some-sources.ts'

const peers = ['a', 'b', 'c', 'd', 'e']
const state = {
  ...emptyClusterState,
  nodes: stateOf(
    peers.map(name => storedNode(name)),
    [],
  ).nodes,
}

const nothing = { problems: [], runs: [] }

t.test('a problem that several nodes have is told once, with those who have it and since when', t => {
  const clock = createManualClock()
  const four = stateOf(
    ['a', 'b', 'c', 'd'].map(name => storedNode(name)),
    ['abc', 'abc'],
  )
  const seen = (given: Parameters<typeof sources>[0]) => {
    const watch = createProblemWatch({ clock, log: silentLog, sources: () => sources(given) })
    const problems = watch.check(sources({ state: four, ...given }))
    watch.stop()
    return problems
  }
  const told = (name: string, given: Parameters<typeof sources>[0]): MemberReport => ({
    peerId: `peer-${name}`,
    name,
    runs: [],
    problems: seen({ self: `peer-${name}`, ...given }).map(({ promise, ...problem }) => ({
      ...problem,
      promise: promise.name,
      kind: promise.kind,
      severity: promise.severity,
    })),
  })
  const failing = { queries: [query({ name: 'sum', state: 'failed' })] }
  const own = { peerId: 'peer-a', name: 'a', problems: seen({ gone: 'd' }) }
  const all = mergeProblems(own, [
    told('b', { ...failing, gone: 'd' }),
    told('c', { ...failing, failure: new Error('no space left') }),
  ])
  t.match(all, [
    {
      promise: 'node',
      nodes: [{ name: 'c' }],
      text: /^node c is stopping, because its store failed: no space left/,
    },
    {
      promise: 'members',
      nodes: [{ name: 'a' }, { name: 'b' }],
      text: /^node d .* cannot be reached, for 35 s/,
    },
    { promise: 'queries', nodes: [{ name: 'b' }, { name: 'c' }], text: /^on b, c: query sum does not load/ },
  ])
  t.equal(all.length, 3)
  t.end()
})

t.test('who has a problem is said, though its name begins that of the node in it', t => {
  const problem = {
    promise: 'links',
    kind: 'member',
    severity: 'warning',
    id: 'x',
    todo: null,
    sinceMs: 0,
  } as const
  const told = (what: string): MemberReport => ({
    peerId: 'b',
    name: 'node-1',
    runs: [],
    problems: [{ ...problem, what }],
  })
  const textOf = (what: string) =>
    mergeProblems({ peerId: 'a', name: 'a', problems: [] }, [told(what)])[0]?.text
  t.equal(textOf('node node-10 is far away'), 'on node-1: node node-10 is far away')
  t.equal(textOf('node node-1 is far away'), 'node node-1 is far away')
  t.end()
})

t.test('a node that cannot look at itself for a moment goes on', async t => {
  const clock = createManualClock()
  const lines: string[] = []
  const watch = createProblemWatch({
    clock,
    log: { ...silentLog, warn: (_fields: object, text: string) => void lines.push(text) },
    sources() {
      throw new GlynError('EVENT_STORE_ERROR', 'disk I/O error')
    },
  })
  await clock.advance(20_000)
  watch.stop()
  t.match(lines, [/^status: .*: GlynError: disk I\/O error$/])
})

t.test('members are asked together and seldom, and silence is no answer', async t => {
  const clock = createManualClock()
  let asked = 0
  const answers: Readonly<Record<string, () => Uint8Array>> = {
    'peer-b': () => {
      throw new GlynError('TIMEOUT', 'late')
    },
    'peer-c': () => {
      throw unsupportedMethod('node.problems')
    },
    'peer-d': () => {
      throw unsupportedMethod('node.problems')
    },
  }
  const ask = createMemberPoller({
    clock,
    log: silentLog,
    state: () => state,
    here: () => nothing,
    memberContacts: { isThere: peerId => peerId !== 'peer-e' },
    levelOf: peerId => (peerId === 'peer-c' ? 3 : 4),
    members: memberCallsOn('peer-a', state, {
      async request(peerId) {
        asked += 1
        return answers[peerId]?.() ?? new Uint8Array()
      },
      serve() {},
    }),
  })
  const [first, second] = await Promise.all([ask.ask(), ask.ask()])
  t.equal(first, second)
  t.equal(asked, 3, 'one question for both, and none for who cannot be reached')
  const silent = [
    { peerId: 'peer-b', name: 'b', why: 'silent' },
    { peerId: 'peer-c', name: 'c', why: 'starting' },
    { peerId: 'peer-d', name: 'd', why: 'starting' },
  ]
  t.same(first, { reports: [], silent })
  await clock.advance(1000)
  await ask.ask()
  t.equal(asked, 6)
})

t.test('a node answers members only, from one look a second', async t => {
  const clock = createManualClock()
  let looks = 0
  let answer: RpcHandler = () => new Uint8Array()
  createMemberPoller({
    clock,
    log: silentLog,
    state: () => state,
    levelOf: () => 4,
    memberContacts: { isThere: () => true },
    here() {
      looks += 1
      return nothing
    },
    members: memberCallsOn('peer-a', state, {
      request: async () => new Uint8Array(),
      serve(_, handler) {
        answer = handler
      },
    }),
  })
  for (let time = 0; time < 50; time += 1) await answer('peer-b', new Uint8Array())
  t.equal(looks, 1)
  await t.rejects(async () => await answer('peer-x', new Uint8Array()), { code: 'UNAVAILABLE' })
})

t.test('both nodes report a failure on one of them', t =>
  onVirtualTime(t, async world => {
    const first = await world.start('one', { aggregates: [counter] })
    const second = await world.start('two', {
      aggregates: [counter],
      handlers: [{ name: 'mails', handle() {} }],
      queries: [
        {
          name: 'sum',
          handle() {
            throw new Error('no such table')
          },
        },
      ],
    })
    await first.execute('counter', 'a', { type: 'Add', data: { by: 1 } })
    const isTold = async (node: typeof first, pattern: RegExp): Promise<boolean> =>
      (await node.status()).problems.some(problem => pattern.test(problem))
    await world.until(() => isTold(second, /^query sum .*no such table/), 'the one that has it')
    await world.until(() => isTold(first, /^on two: query sum .*no such table/), 'the other one')
    await world.until(
      () => isTold(first, /^node one does not have handler mails, which other nodes run: /),
      'a file is missing',
    )
    const status = await first.status()
    const [details] = status.problemDetails.filter(({ promise }) => promise === 'queries')
    t.match(details, {
      nodes: [{ peerId: second.peerId, name: 'two' }],
      severity: 'warning',
      isPassing: false,
    })
    t.match(
      describeProblems(status, world.clock.wallTime()).find(({ what }) => /^query sum/.test(what)),
      { who: ['two'], todo: /./ },
    )
    t.notMatch((await first.status({ own: true })).problems.join('\n'), /query sum/, 'what it sees itself')
    t.match(
      (await second.status({ own: true })).promises,
      startingWith({ name: 'own-store', lost: 0 }),
      'with each promise',
    )
  }),
)

t.test('an archive that fails is told at once, as a loss after a minute', async t => {
  const clock = createManualClock()
  const running = [archiving('a', { completeUntil: null, problem: 'the disk is full' })]
  const watch = createProblemWatch({ clock, log: silentLog, sources: () => sources({ running }) })
  const told = () => watch.check(sources({ running }))
  t.match(told(), [
    {
      tone: 'passing',
      text: /is not confirmed to be complete: the disk is full; this is retried automatically/,
    },
  ])
  await clock.advance(61_000)
  t.match(told(), [{ tone: undefined, because: 'the disk is full' }])
  watch.stop()
})
