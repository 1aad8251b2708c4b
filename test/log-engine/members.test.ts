// What follows from the nodes' heartbeats: who may lead, who takes over, and who is added or removed.
import t from 'tap'
import { applyControllerCommand, emptyClusterState } from '../../src/cluster/cluster-state.ts'
import { createLeadership } from '../../src/log-engine/leadership.ts'
import { createLiveness } from '../../src/log-engine/liveness.ts'
import { defaultLogTiming } from '../../src/log-engine/log-timing.ts'
import { createMemberMirror } from '../../src/log-engine/mirror-members.ts'
import { createPlacements } from '../../src/log-engine/placements.ts'
import { nodeOf, reportOf } from './memory-scene.ts'
import { empty, other, outage, refusal, scriptedContext, self, viewOf } from './scripted-context.ts'

const rowOf = (peerId, report = {}, counter = 1) => ({
  id: `${peerId}/1`,
  counter,
  report: reportOf(peerId, report),
})
const stateOf = nodes => ({ ...emptyClusterState, nodes: new Map(nodes.map(node => [node.peerId, node])) })
const [cutOff, stopped] = [{ isCutOff: true }, { phase: 'stopped' }]

t.test('the running full nodes may lead, unless they are cut off from better ones', async t => {
  for (const [reports, expected, why] of [
    [[{}, { phase: 'stalled' }, { node: { role: 'query' } }], 'a', 'neither a stalled nor a query node'],
    [[{}, cutOff, {}], 'a,c', 'the nodes that reach each other'],
    [[cutOff, cutOff, {}], 'a,b,c', 'a connection with one end does not count'],
    [[cutOff, cutOff, cutOff], 'b', "the controller's leader, if all are cut off"],
    [[cutOff, stopped, cutOff], 'a,c', 'all others, if that leader has stopped'],
  ]) {
    const liveness = createLiveness(self, defaultLogTiming)
    const [own, ...nodes] = reports.map((report, n) => rowOf('abc'[n], report))
    liveness.observe({ nodes, partitions: [{ leader: other }] }, own)
    t.equal([...'abc'].filter(peerId => liveness.mayLead(`${peerId}/1`)).join(), expected, why)
  }
})

t.test('a node takes a partition whose row names it, or a vacant one if it is next', async t => {
  for (const [what, given, expected] of [
    ['it is placed first', {}, [0, 1]],
    ['it is placed second', { voters: [other, self] }, []],
    ['the first is removed', { voters: [other, self], [other]: 'removed' }, [0, 1]],
    ['no placed node is alive', { voters: ['dead/1'] }, [0]],
    ['only leaving nodes are alive', { voters: [], [self]: 'draining' }, [0, 1]],
    ['the row names it', { voters: [other], leader: self }, [0, 1]],
    ['the leader is alive', { leader: other, known: other }, []],
    ['the leader is silent', { leader: 'dead/1' }, [0, 1]],
    ['a silent leader is announced', { leader: 'dead/1', known: 'dead/1', source: 'announcement' }, []],
    ['a release is announced', { source: 'announcement' }, [0, 1]],
  ]) {
    const { voters = [self, other], leader = null, known = null, source = 'heartbeat' } = given
    const { context, groups, calls } = scriptedContext(2)
    const liveness = createLiveness(self, defaultLogTiming)
    liveness.observe(viewOf({ nodes: [rowOf('b')] }), rowOf('a'))
    const leadership = createLeadership(context, {
      liveness,
      configurationOf: () => ({ voters }),
      stateOf: id => given[id],
    })
    for (const group of groups) leadership.learn(group, { term: 1, leader, end: empty }, source)
    const taken = calls.filter(({ args }) => args[0].leader === self).map(({ args }) => args[0].partition)
    t.same([taken, calls.length, groups[1].leader], [expected, expected.length, known], what)
  }
})

t.test('a placement is the same object until the state changes, and omits removed nodes', async t => {
  let state = { ...stateOf([nodeOf('a'), nodeOf('b')]), wanted: new Map([[1, { voters: [other] }]]) }
  const placementOf = createPlacements(() => state)
  t.equal(placementOf(1), placementOf(1))
  state = applyControllerCommand(state, { type: 'remove-node', peerId: 'b' })
  t.same([placementOf(0).voters, placementOf(1).voters], [[self], []])
})

t.test('a member counts as stopped only if it says so, and its disk has not failed', async t => {
  const { health } = scriptedContext()
  health.confirmed(
    viewOf({ nodes: [rowOf('a'), rowOf('b', stopped), rowOf('c', { ...stopped, hasFailed: true })] }),
  )
  t.same([...'abcd'].filter(health.read().hasStopped), ['b'])
})

function withMirror(nodes, level = 1) {
  const scene = scriptedContext()
  const liveness = createLiveness(self, defaultLogTiming)
  const state = { ...stateOf(nodes), level }
  const controller = { state: () => state, isLeader: () => true, submit: scene.call('submit') }
  const logged = []
  const log = Object.fromEntries(['debug', 'info', 'warn'].map(level => [level, () => logged.push(level)]))
  const mirror = createMemberMirror({ ...scene.context, log }, { liveness, controller: () => controller })
  /** Observes these rows `count` times, and describes the calls in flight. */
  async function beat(count, rows = []) {
    for (let n = 0; n < count; n += 1) liveness.observe(viewOf({ nodes: rows }), rowOf('a'))
    mirror()
    await scene.clock.advance(0)
    return scene.calls
      .map(({ args: [one] }) => (one.type ? `${one.type} ${(one.node ?? one).peerId}` : `delete ${one}`))
      .join()
  }
  return { ...scene, controller, beat, logged }
}

t.test('a node is added once its counter moves, if it is alive and understands the level', async t => {
  const { beat, end, logged } = withMirror([nodeOf('a')], 2)
  const rowsAt = counter => [
    rowOf('old', {}, counter),
    rowOf('gone', { ...stopped, node: nodeOf('gone', { level: 2 }) }, counter),
    rowOf('b', { node: nodeOf('b', { level: 2 }) }, counter),
  ]
  t.equal(await beat(2, rowsAt(1)), '')
  for (const error of [outage, refusal]) {
    t.same(
      [await beat(1, rowsAt(2)), await beat(1, rowsAt(3))],
      ['put-node b', 'put-node b'],
      'one call at a time',
    )
    await end(error)
  }
  t.same(logged, ['debug', 'warn'])
})

for (const [what, listed, rows, beats, expected, levels] of [
  ['a silent member', 'active', [rowOf('b')], 240, 'remove-node b', ['warn']],
  ['a stopped member', 'active', [rowOf('b', stopped)], 40, 'remove-node b', ['info']],
  ['a member without a row', 'active', [], 239, 'remove-node b', ['warn']],
  ['the row of a removed node', 'removed', [rowOf('b')], 8, 'delete b/1', []],
  ['the row of an unlisted node', null, [rowOf('b')], 240, 'delete b/1', []],
])
  t.test(`${what} is kept for ${beats} heartbeats`, async t => {
    const { beat, end, logged } = withMirror([
      nodeOf('a'),
      ...(listed ? [nodeOf('b', { state: listed })] : []),
    ])
    t.same([await beat(beats, rows), await beat(1, rows)], ['', expected])
    await end()
    t.same(logged, levels)
  })

t.test('no member is removed by an unlisted leader, or if all others are leaving', async t => {
  t.equal(await withMirror([nodeOf('b'), nodeOf('c')]).beat(300), '')
  t.equal(await withMirror([nodeOf('a', { state: 'draining' }), nodeOf('b')]).beat(300), '')
})

for (const [first, listed, rows] of [
  ['put-node b', 'a', 'bcx'],
  ['remove-node b', 'abc', 'x'],
])
  t.test(`a node that loses the controller during ${first} changes nothing more`, async t => {
    const { beat, end, controller } = withMirror([...listed].map(peerId => nodeOf(peerId)))
    controller.isLeader = () => false
    t.equal(await beat(300, [rowOf('x')]), '')
    controller.isLeader = () => true
    t.equal(
      await beat(
        1,
        [...rows].map(peerId => rowOf(peerId)),
      ),
      first,
    )
    controller.isLeader = () => false
    await end()
    t.equal(await beat(0), '')
  })
