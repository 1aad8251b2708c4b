// The runs of a workflow are filtered, counted and retried from any node, and other runs do not slow that down.
import t from 'tap'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { PermanentError } from '../../../src/index.ts'
import { pause } from '../../../src/time/waiting.ts'
import { aggregates, callsOf, startShop, workflow } from '../../readers/workflow/shop.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { regroupInto } from '../regroup/regrouping.ts'

t.setTimeout(120_000)

/** The first word of a run's id says where it gets stuck. */
const fulfil = (provider = { isFixed: false }, fields = {}) =>
  workflow(async (_, flow) => {
    const [kind] = flow.id.split('-')
    if (kind === 'bug' && !provider.isFixed) throw new TypeError('a bug')
    if (kind === 'refused') throw new PermanentError('no')
    if (kind === 'send') await flow.send('missing', flow.id, { type: 'Reserve' })
    if (kind === 'own') await flow.sleep(`Item ${flow.id}`, '1d')
    const label = () =>
      flow.step('label', ({ attempt }) => {
        if (kind === 'down' && !provider.isFixed) throw new Error(`attempt ${attempt} for Zebulon`)
      })
    await flow.step('label', () => {})
    await Promise.all([label(), kind === 'done' || flow.waitFor('Paid', { timeout: '30d' })])
  }, fields)

const none = { pending: 0, running: 0, failing: 0, stopped: 0, finished: 0, failed: 0, ended: 0 }
const countsOf = async node => (await node.processes.countInstances('fulfil')).runs

async function idsOf(node, filter): Promise<string[]> {
  const ids = []
  for (let after = ''; after !== null;) {
    const page = await node.processes.listInstances('fulfil', { ...filter, after })
    ids.push(...page.instances.map(({ id }) => id))
    after = page.next
  }
  return ids
}

async function placeAllKinds(node, advance): Promise<void> {
  const { emit } = callsOf(node)
  await emit('Paid', 'early')
  for (const id of ['bug', 'refused', 'down-1', 'down-2', 'done', 'wait-1', 'wait-2', 'wait-3', 'stuck'])
    await emit('Placed', id)
  await advance(60_000)
  await node.processes.endInstance('fulfil', 'stuck', 'a duplicate')
  // A second start event is parked, in a step after the end.
  await emit('Placed', 'done')
  await advance(1000)
}

async function hasAllKinds(t, node, when: string): Promise<void> {
  const byStatus = {
    pending: ['early'],
    running: ['wait-1', 'wait-2', 'wait-3'],
    failing: ['down-1', 'down-2'],
    stopped: ['bug'],
    finished: ['done'],
    failed: ['refused'],
    ended: ['stuck'],
  }
  const listed = {}
  for (const runStatus of Object.keys(byStatus))
    listed[runStatus] = await idsOf(node, { runStatus, limit: 2 })
  t.strictSame(listed, byStatus, when)
  t.strictSame(await idsOf(node, { step: 'label' }), ['down-1', 'down-2'], when)
  t.strictSame(await idsOf(node, { step: 'Paid', runStatus: 'running' }), byStatus.running, when)
  t.strictSame(await idsOf(node, { status: 'ended' }), ['done', 'refused', 'stuck'], when)
  const runs = {
    statuses: { pending: 1, running: 3, failing: 2, stopped: 1, finished: 1, failed: 1, ended: 1 },
    steps: [
      { step: 'Paid', runs: 5, failing: 0 },
      { step: 'label', runs: 2, failing: 2 },
    ],
    hasMoreSteps: false,
  }
  t.strictSame(
    await node.processes.countInstances('fulfil'),
    { activeVersion: 1, versions: [{ version: 1, instances: 7 }], ended: 3, runs, next: null },
    when,
  )
}

for (const engine of ['raft', 'database'] as const)
  t.test(`every node filters and counts, also after a failover and a restart (${engine})`, t =>
    onVirtualTime(
      t,
      async world => {
        const provider = { isFixed: false }
        const options = { aggregates, partitions: 4, processes: [fulfil(provider)] }
        for (const name of ['a', 'b', 'c']) await startMember(world, name, options)
        await world.advance(30_000)
        const [first, second] = world.nodes()
        t.strictSame(await countsOf(first), { statuses: none, steps: [], hasMoreSteps: false })
        await placeAllKinds(first, world.advance)
        for (const node of world.nodes()) await hasAllKinds(t, node, 'the index has followed the log')

        world.kill('a')
        await world.advance(30_000)
        await hasAllKinds(t, second, 'after a failover')
        const restarted = await startMember(world, 'a', options)
        await world.advance(15_000)
        await hasAllKinds(t, restarted, 'after a restart')

        provider.isFixed = true
        t.match(await restarted.processes.retryRefused('fulfil', { of: 'down-1' }), { sent: 1 })
        await world.advance(500)
        t.strictSame(await idsOf(second, { runStatus: 'failing' }), ['down-2'])
        t.match(await restarted.processes.retryRefused('fulfil', { all: true }), { sent: 2 })
        await world.advance(500)
        t.has((await countsOf(second)).statuses, { running: 6, failing: 0, stopped: 0 })
      },
      { engine },
    ),
  )

for (const how of ['restore', 'regrouping'])
  t.test(`after a ${how}`, t =>
    onVirtualTime(t, async world => {
      const options = { aggregates, processes: [fulfil()] }
      const old = await world.start('a', { ...options, partitions: 2 })
      await placeAllKinds(old, world.advance)
      await old.stopWrites()
      if (how === 'regrouping') await regroupInto(world, 'b', old.backup(), { partitions: 5, aggregates })
      else
        await fillStore(ReadableStream.from(await Array.fromAsync(old.backup())), 'backup', {
          store: world.diskOf('b').store,
          peerId: 'b',
          timeMs: world.clock.wallTime(),
          clusterId: 'restored',
          signal: new AbortController().signal,
        })
      world.kill('a')
      await hasAllKinds(t, await world.start('b', options), `after the ${how}`)
    }),
  )

for (const isFollowing of [true, false])
  t.test(`erasure and retention, ${isFollowing ? 'after' : 'before'} the first count`, async t => {
    const process = fulfil(undefined, { keepFor: '1h', subject: () => 'ann' })
    const { cluster, node, emit } = await startShop(t, process)
    if (isFollowing) await countsOf(node)
    for (const id of ['done', 'refused', 'down']) await emit('Placed', id)
    await cluster.advance('1m')
    const page = await node.processes.listInstances('fulfil')
    t.has(page.instances[1], { id: 'down', runStatus: 'failing', steps: ['label#2', 'Paid'] })
    t.notMatch(JSON.stringify(page), 'Zebulon', 'the permission status shows no error')
    await node.forget('ann', { timeoutMs: 3000 }).catch(({ code }) => t.equal(code, 'TIMEOUT'))
    await cluster.advance('1m')
    t.strictSame(await idsOf(node, { limit: 1 }), ['done', 'down', 'refused'])
    t.match(await node.processes.listInstances('fulfil'), {
      instances: [{ runStatus: 'finished' }, { runStatus: 'failing' }, { runStatus: 'failed' }],
    })
    if (isFollowing)
      t.strictSame((await countsOf(node)).statuses, { ...none, failing: 1, finished: 1, failed: 1 })
    await cluster.advance('90m')
    t.strictSame((await countsOf(node)).statuses, { ...none, failing: 1 })
    t.strictSame([await idsOf(node, {}), await idsOf(node, { status: 'ended' })], [['down'], []])
  })

t.test('commands count together, and the common steps are exact among many rare ones', t =>
  onVirtualTime(t, async world => {
    for (const name of ['a', 'b'])
      await startMember(world, name, { aggregates, partitions: 4, processes: [fulfil()] })
    await world.advance(120_000)
    const [node] = world.nodes()
    const ids = [...Array.from({ length: 300 }, (_, at) => `own-${at}`), 'send-1', 'send-2', 'send-3']
    await Promise.all(ids.map(id => callsOf(node).emit('Placed', id)))
    await world.advance(60_000)
    const { steps, hasMoreSteps } = await countsOf(node)
    t.strictSame(
      [steps[0], steps.length, hasMoreSteps],
      [{ step: 'Reserve missing/*', runs: 3, failing: 3 }, 100, true],
    )
    t.strictSame(await idsOf(node, { step: 'Reserve missing/*' }), ['send-1', 'send-2', 'send-3'])
    t.strictSame(await idsOf(node, { step: 'Reserve missing/send-2' }), ['send-2'])
  }),
)

t.test('a page and the counts read as many rows with 600 other runs as with 100', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates, partitions: 2, processes: [fulfil()] })
    const { emit } = callsOf(node)
    const { store } = world.diskOf('a')
    let rows = 0
    for (const name of ['aggregates', 'readAggregate', 'readPartition']) {
      const read = store[name].bind(store)
      store[name] = (...input) => {
        const result = read(...input)
        rows += (result.events ?? result).length
        return result
      }
    }
    async function rowsAfterAdding(from: number, to: number): Promise<number[]> {
      for (let at = from; at < to; at += 100)
        await Promise.all(Array.from({ length: 100 }, (_, n) => emit('Placed', `refused-${at + n}`)))
      await world.advance(10_000)
      const before = rows
      t.has((await countsOf(node)).statuses, { failed: to, running: 1 })
      const counted = rows
      t.match(await node.processes.listInstances('fulfil', { step: 'Paid' }), {
        instances: [{ id: 'wait' }],
        next: null,
      })
      const rare = rows
      await node.processes.listInstances('fulfil', { runStatus: 'failed', limit: 20 })
      return [counted - before, rare - counted, rows - rare]
    }
    await emit('Placed', 'wait')
    await countsOf(node)
    const few = await rowsAfterAdding(0, 100)
    t.strictSame(few, [0, 5, 32])
    t.strictSame(await rowsAfterAdding(100, 600), few)
  }),
)

for (const isFollowing of [true, false])
  t.test(
    `each failing step of a run counts, ${isFollowing ? 'after' : 'before'} the first count`,
    async t => {
      const broken = new Set(['label', 'scan'])
      const call = name => () => {
        if (broken.has(name)) throw new Error('503')
      }
      const process = workflow((_, flow) =>
        Promise.all([...['label', 'scan'].map(name => flow.step(name, call(name))), flow.sleep('nap', '9d')]),
      )
      const { cluster, node, emit } = await startShop(t, process)
      const failing = async () =>
        (await countsOf(node)).steps.map(({ step, failing }) => `${step} ${failing}`)
      if (isFollowing) await countsOf(node)
      await emit('Placed')
      await cluster.advance('1m')
      t.strictSame(await failing(), ['label 1', 'nap 0', 'scan 1'])
      broken.delete('label')
      await cluster.advance('15m')
      t.strictSame(await failing(), ['nap 0', 'scan 1'])
    },
  )

t.test('while the index is filled, the first page comes at once, and a count says that it is under way', t =>
  onVirtualTime(t, async world => {
    for (const name of ['a', 'b'])
      await startMember(world, name, { aggregates, partitions: 4, processes: [fulfil()] })
    await world.advance(120_000)
    const [node] = world.nodes()
    for (const id of ['wait-1', 'wait-2']) await callsOf(node).emit('Placed', id)
    await world.advance(1000)
    // Only the first read of an index begins after the empty id.
    const { store } = world.diskOf('b')
    const read = store.aggregates.bind(store)
    store.aggregates = range =>
      range.after?.id === '' ? pause(world.clock, 13_000).then(() => read(range)) : read(range)
    for (let timeoutMs = 200; timeoutMs < 600; timeoutMs += 20)
      await t.rejects(node.processes.countInstances('fulfil', { timeoutMs }), {
        message: /^counting is under way/,
        details: { isIndexing: true },
      })
    const startMs = world.clock.now()
    t.match(await node.processes.listInstances('fulfil'), { instances: [{ id: 'wait-1' }, { id: 'wait-2' }] })
    t.ok(world.clock.now() - startMs < 50)
    t.equal((await node.processes.listInstances('fulfil', { runStatus: 'running' })).instances.length, 2)
    await world.advance(13_000)
    t.has((await countsOf(node)).statuses, { running: 2 })
  }),
)

t.test('the command line', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const node = await start('data', { aggregates, partitions: 2, processes: [fulfil()] })
  await placeAllKinds(node, advance)
  t.match(
    (await cli('processes')).out,
    'fulfil: 1 pending, 3 running, 2 failing, 1 stopped, 1 finished, 1 failed, 1 ended\nfulfil: 5 at step Paid\nfulfil: 2 at step label (2 failing)\n',
  )
  t.has(JSON.parse((await cli('processes --json')).out)[0].instances.runs.statuses, { failing: 2 })
  t.match(
    (await cli('processes instances fulfil --run-status failing --step label --limit 1')).out,
    /^instance +status .* step\ndown-1 +failing .* label#2, Paid\nContinue with --after down-1\n$/,
  )
  t.match(JSON.parse((await cli('processes instances fulfil --run-status stopped --json')).out), {
    instances: [{ id: 'bug', status: 'running', runStatus: 'stopped', steps: [] }],
  })
  t.match(await cli('processes instances fulfil --run-status done'), { code: 2, err: /finished/ })
  t.match(await cli('processes retry fulfil --all'), { out: /^3 sent/ })
})
