// A busy or stuck instance of a process manager delays only itself, and `status` names it.
import t from 'tap'
import { moveLeader, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import {
  countsOf,
  createWork,
  emit,
  emitAll,
  hasFired,
  named,
  problemsOf,
  stateOf,
  withLimits,
} from './jobs.ts'

t.setTimeout(280_000)

const healthy = named(20, 'healthy')

async function start(world, partitions: number, fields = {}, tuning = undefined, nodes = 1) {
  const { code, options } = createWork(fields)
  const [node] = await startCluster(world, nodes, { ...options, partitions }, tuning)
  return { code, node }
}

const untilCount = (world, node, id: string, count: number) =>
  world.until(async () => (await stateOf(node, id)).state.count === count, `${id} has ${count} events`)

for (const partitions of [1, 32]) {
  t.test(`a burst of one instance delays no other, with ${partitions} partitions`, t =>
    onVirtualTime(t, async world => {
      const { node } = await start(world, partitions, {}, undefined, 3)
      await emit(node, 'busy', 'Done', 4000)
      await emitAll(node, healthy)
      await world.until(async () => `${await countsOf(node, healthy)}` === '1', 'they are served', {
        everyMs: 10,
      })
      const { count } = (await stateOf(node, 'busy')).state
      t.ok(count < 1000, `the busy instance has handled only ${count} events by then`)
    }),
  )

  t.test(`a parked instance stops neither events nor timers, with ${partitions} partitions`, t =>
    onVirtualTime(t, async world => {
      const { node, code } = await start(world, partitions, {}, withLimits({ queuedInputs: 50 }))
      await emit(node, 'stuck', 'Remind')
      await emit(node, 'stuck', 'Poison')
      await emit(node, 'stuck', 'Done', 1300)
      await emitAll(node, healthy, 'Remind')
      await world.advance(1400)
      t.same(await countsOf(node, healthy), [1])
      t.same([...new Set(await Promise.all(healthy.map(id => hasFired(node, id))))], [true], 'on time')

      await world.advance(20_000)
      t.notOk(await hasFired(node, 'stuck'), 'its own timer does not overtake its events')
      const problems = await problemsOf(node)
      t.match(
        problems,
        /instance stuck has a backlog of 1251 events behind its parked event and its full queue, beginning with job\/stuck\/52; other instances continue.*parked event \(job\/stuck\/2\).*glyn-node processes retry work stuck/,
      )
      t.match(problems, /instance stuck of process work has 1 timer waiting for its earlier events/)
      const [status] = await node.processes.list()
      t.match(status, {
        waits: { 'parked-event': 1 },
        backlogs: [{ kind: 'instance', id: 'stuck', events: 1251 }],
      })
      t.equal(status.failedAttempts, undefined, 'a full queue counts as no attempt')

      code.isBroken = false
      await node.processes.retryRefused('work', { of: 'stuck' })
      await untilCount(world, node, 'stuck', 1302)
      await world.until(() => hasFired(node, 'stuck'), 'its timer fires')
      await world.advance(6000)
      t.equal(await problemsOf(node), '')
    }),
  )

  t.test(`a drop ends the stall beside a backlog of rejections, with ${partitions} partitions`, t =>
    onVirtualTime(t, async world => {
      const { node } = await start(world, partitions, {}, withLimits({ queuedInputs: 50 }))
      await emit(node, 'parked', 'Poison')
      await emit(node, 'parked', 'Done', 49)
      await world.advance(5000)
      await emit(node, 'refused', 'Ask', 1100)
      await emit(node, 'parked', 'Done', 1100)
      await emitAll(node, healthy)
      await world.advance(3000)
      t.same(await countsOf(node, healthy), [1])
      await node.processes.dropRefused('work', { all: true })
      await untilCount(world, node, 'parked', 1149)
    }),
  )
}

t.test('status quotes the id of a parked instance, and calls nothing parked while its queue empties', t =>
  onVirtualTime(t, async world => {
    const { node } = await start(world, 1, {}, withLimits({ queuedInputs: 20 }))
    await emit(node, 'my job', 'Poison')
    await emit(node, 'my job', 'Done', 600)
    await world.advance(12_000)
    t.match(await problemsOf(node), /processes drop work 'my job';/)
    await node.processes.dropRefused('work', { all: true })
    await world.advance(1100)
    const seen = new Set()
    while ((await countsOf(node, ['my job']))[0] < 600) {
      for (const { waitsFor } of (await node.processes.list())[0].backlogs ?? []) seen.add(waitsFor)
      await world.advance(100)
    }
    t.notOk(seen.has('parked-event'), `it has waited for ${[...seen]}`)
  }),
)

t.test('an instance counts as parked only if its queue is still full at the second attempt', t =>
  onVirtualTime(t, async world => {
    const { node } = await start(world, 1, {}, withLimits({ queuedInputs: 20 }))
    await emit(node, 'job', 'Poison')
    void emit(node, 'job', 'Done', 200)
    const seen = new Set()
    async function isParked(): Promise<boolean> {
      for (const reason of Object.keys((await node.processes.list())[0].waits ?? {})) seen.add(reason)
      return seen.has('parked-event')
    }
    await world.until(isParked, 'it waits behind the parked event', { everyMs: 10 })
    t.same([...seen].slice(-2), ['earlier-event', 'parked-event'])
  }),
)

for (const partitions of [1, 4])
  t.test(`a stuck and a busy instance keep their order across failovers, with ${partitions} partitions`, t =>
    onVirtualTime(t, async world => {
      const limits = withLimits({ shareRows: { instance: 10, tenant: 10 } })
      const { node, code } = await start(world, partitions, { onError: 'retry' }, limits, 3)
      await node.processes.pause('work')
      for (let number = 0; number < 150; number += 1)
        for (const to of ['stuck', 'busy'])
          await emit(node, `j-${number % 17}`, to === 'stuck' && number === 3 ? 'Poison' : 'Done', 1, {
            to,
            number,
          })
      await node.processes.resume('work')
      await world.advance(100)
      await moveLeader(world, 1)
      await untilCount(world, node, 'busy', 150)
      await world.advance(15_000)
      t.match(
        (await Promise.all(world.nodes().map(problemsOf))).join('\n'),
        /instance stuck is failing on event job\/j-3\/\d+, and \d+ further events wait; other instances continue/,
      )
      await moveLeader(world, partitions)
      code.isBroken = false
      await untilCount(world, node, 'stuck', 150)
      for (const id of ['stuck', 'busy'])
        t.same((await stateOf(node, id)).state, { count: 150, misplaced: 0 }, id)
    }),
  )

t.test('status says that all instances wait if stuck ones fill the window', t =>
  onVirtualTime(t, async world => {
    const { node, code } = await start(world, 1, { onError: 'retry' }, withLimits({ windowRows: 5 }))
    for (const id of named(5, 'stuck')) await emit(node, id, 'Poison')
    await emitAll(node, healthy)
    await world.advance(15_000)
    t.same(await countsOf(node, healthy), [0])
    t.match(
      await problemsOf(node),
      /instance stuck-0 is failing on event job\/stuck-0\/1; all later events .* all instances wait/,
    )
    code.isBroken = false
    await untilCount(world, node, 'healthy-19', 1)
  }),
)

t.test('a rejection gives way if two full windows wait for each other', t =>
  onVirtualTime(t, async world => {
    const { node } = await start(world, 1, {}, withLimits({ windowRows: 3, queuedInputs: 2 }))
    const [parked, asking] = [named(3, 'parked'), named(3, 'asking')]
    await emitAll(node, parked, 'Poison')
    await world.advance(5000)
    await node.processes.pause('work')
    await emitAll(node, asking, 'Ask')
    for (const id of parked) await emit(node, id, 'Done', 3)
    await node.processes.resume('work')
    await emit(node, 'late')
    await world.advance(5000)
    await node.processes.dropRefused('work', { all: true })
    await untilCount(world, node, 'late', 1)
    t.same((await node.processes.refused('work')).map(({ instance }) => instance).sort(), asking)
    await untilCount(world, node, 'parked-2', 3)
  }),
)

t.test("a cursor with a tail stops at the node's limit, and continues when another one frees its space", t =>
  onVirtualTime(t, async world => {
    const [first, second] = [
      createWork({ onError: 'retry', name: 'other' }),
      createWork({ onError: 'retry' }),
    ]
    const processes = [...first.options.processes, ...second.options.processes]
    const options = { ...first.options, processes, partitions: 1 }
    const [node] = await startCluster(world, 1, options, withLimits({ nodeTailRows: 600 }))
    await emit(node, 'stuck', 'Poison')
    await emit(node, 'stuck', 'Done', 500)
    await world.advance(1000)
    await emitAll(node, healthy)
    await world.advance(3000)
    t.same(await countsOf(node, healthy), [0])
    first.code.isBroken = false
    await untilCount(world, node, 'healthy-19', 1)
  }),
)
