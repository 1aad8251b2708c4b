// The states of a query's versions refuse every illegal input, and no interleaving of a real host produces one.
import t from 'tap'
import { InvariantError } from '../../../src/core/assert.ts'
import { hash32 } from '../../../src/core/partitions/hash.ts'
import { nextLifecycleState } from '../../../src/readers/query/host/lifecycle-state.ts'
import { steeredHost } from './steered-host.ts'

const refused = [
  ['single', null, ['cancel-build', 'begin-swap', 'exchange', 'change-code', 'settle']],
  ['building', {}, ['build', 'exchange', 'begin-code-change', 'change-code', 'settle']],
  ['swapping', {}, ['build', 'cancel-build', 'begin-swap', 'begin-code-change', 'change-code']],
  ['handing-over', {}, ['build', 'cancel-build', 'begin-swap', 'exchange', 'begin-code-change']],
  ['closed', null, ['cancel-build', 'begin-swap', 'exchange', 'begin-code-change', 'change-code', 'replace']],
] as const

for (const [type, next, inputs] of refused)
  t.test(`a query that is ${type} refuses ${inputs.join(', ')}`, async t => {
    for (const input of inputs)
      t.throws(
        () => nextLifecycleState({ type, serving: {}, next }, { type: input, version: {} }),
        InvariantError,
      )
  })

t.test('stored code that fails during a change leaves no version running unsupervised', async t => {
  for (const fields of [{}, { rebuildOn: 'version' }]) {
    const world = await steeredHost(t)
    await world.stop()
    // The twin gets the first thread. When it claims the name, the stored code in the second thread fails.
    world.write({ name: 'sum', factor: 100 }, 'twin')
    const [claim, read, close] = [world.block(0, 'load'), world.block(2, 'events'), world.block(2, 'close')]
    await world.start({ factor: 10, ...fields })
    world.append(2)
    await world.advance(200)
    const catchUp = world.block(2, 'heads')
    for (const proceed of [read, claim, catchUp, close]) await proceed()
    await world.remove('twin')
    await world.advance(60_000)
    t.same([world.logged(/starts without it/), world.status().state, world.running()], [1, 'running', [10]])
    await world.stop()
    await world.advance(60_000)
    t.same(world.running(), [])
  }
})

const firstSeed = Number(process.env.SEED ?? 1)
for (let seed = firstSeed; seed < firstSeed + 4 * Number(process.env.RUNS ?? 1); seed += 1)
  t.test(`after random changes and faults, the last code answers (SEED=${seed})`, async t => {
    const world = await steeredHost(t)
    let draws = 0
    const pick = choices => choices[(hash32(`${draws++} of seed ${seed}`) >>> 8) % choices.length]
    const factor = () => pick([1, 10, 100])
    const name = () => world.host.names()[0]
    const blocks = []
    const lines = []
    const fields = [{}, {}, { rebuildOn: 'version' }, { name: 'other' }, { name: 'total', formerly: 'sum' }]
    const change = () => world.change({ ...pick(fields), factor: factor() })
    const block = () => {
      const type = pick(['load', 'open', 'events', 'heads', 'hold', 'hold', 'close', 'close', 'adopt'])
      blocks.push(world.block(world.threads.length - pick([0, 1]), type))
    }
    const heal = () => {
      world.throwing.clear()
      world.unloadable.clear()
      world.host.resume(name())
    }
    const actions = [
      ...[change, change, change, block, block, block, heal, heal],
      () => blocks.shift()?.(),
      () => world.append(pick([1, 2])),
      () => world.advance(pick([100, 3000])),
      () => pick([world.throwing, world.unloadable]).add(factor()),
      () => world.threads.at(pick([-1, -2]))?.crash(),
      () => void world.host.pause(name()),
      () => world.status(name()).state === 'running' && world.host.rebuild(name()),
      async () => {
        await world.stop()
        t.same(world.running(), [])
        lines.push(...world.lines)
        await world.start({ ...pick(fields), factor: factor() })
      },
    ]
    for (let step = 0; step < 40; step += 1) {
      await pick(actions)()
      await world.advance()
    }
    for (const proceed of blocks) await proceed()
    await world.change({ factor: 1000 })
    await world.advance(60_000)
    heal()
    await world.advance(60_000)
    t.same([await world.sum(), world.running()], [1000 * world.source.all().length, [1000]])
    // The queue of a query's slow work logs its errors.
    t.notMatch([...lines, ...world.lines].join('\n'), /got the input|one version at a time/)
  })
