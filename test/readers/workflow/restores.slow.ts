// Runs across a restore and a regrouping.
import t from 'tap'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { defineWorkflow } from '../../../src/index.ts'
import { giveUpStart } from '../../../src/readers/process/workflow/give-up-time.ts'
import { exportKeys } from '../../../src/testing/simulator/world/simulated-keys.ts'
import { regroupInto } from '../../features/regroup/regrouping.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, callsOf, finished, stock, workflow } from './shop.ts'

const hourMs = 3_600_000

const payout = keys =>
  workflow(async (_, flow) => {
    await flow.send(stock, flow.id, { type: 'Reserve' })
    await flow.waitFor('Approved', { timeout: '30d' })
    const paying = flow.step('pay', ({ idempotencyUuid }) => keys.push(idempotencyUuid) && 'paid', {
      giveUpAfter: '20h',
    })
    return await paying.catch(({ code }) => code)
  })

async function restore(world, backup): Promise<void> {
  const own = { store: world.diskOf('b').store, peerId: 'b', timeMs: world.clock.wallTime() }
  await fillStore(ReadableStream.from(backup), 'backup', {
    ...own,
    clusterId: 'restored',
    signal: new AbortController().signal,
  })
}

for (const [hours, result, calls] of [
  [1, 'paid', 2],
  [21, 'expired', 1],
])
  t.test(`${hours} h after the backup, a step that the lost history has called is ${result}`, t =>
    onVirtualTime(t, async world => {
      const keys = []
      const options = { aggregates, partitions: 2, processes: [payout(keys)] }
      const old = await world.start('a', options)
      await callsOf(old).emit('Placed')
      await world.advance(3000)
      world.turnCalendar(48 * hourMs)
      const backup = await Array.fromAsync(old.backup())
      await callsOf(old).emit('Approved')
      t.strictSame(await callsOf(old).endOf(), finished('paid'))
      world.kill('a')
      world.turnCalendar(hours * hourMs)

      await restore(world, backup)
      const node = await world.start('b', options)
      const { emit, endOf, typesOf } = callsOf(node)
      await emit('Approved')
      await world.advance(10_000)
      t.equal(keys.length, 1, 'a restored cluster calls nobody')
      await node.resume()
      t.strictSame(await endOf(), finished(result))
      t.strictSame(keys, Array(calls).fill(keys[0]))
      t.strictSame(await typesOf('stock', 'o1'), ['Reserve'])
    }),
  )

t.test('giveUpAfter does not start again for an occurrence that a restore has lost', t =>
  onVirtualTime(t, async world => {
    let calls = 0
    const nightly = defineWorkflow({
      name: 'fulfil',
      schedule: { every: '00:01' },
      run: (_, flow) => flow.step('pay', () => ++calls, { giveUpAfter: '20h' }).catch(({ code }) => code),
    })
    const options = { aggregates, partitions: 2, processes: [nightly] }
    const id = '2026-01-01T00:01:00.000Z'
    const old = await world.start('a', options)
    await world.advance(3000)
    const backup = await Array.fromAsync(old.backup())
    t.strictSame(await callsOf(old).endOf(id), finished(1))
    world.kill('a')
    world.turnCalendar(21 * hourMs)

    await restore(world, backup)
    const node = await world.start('b', options)
    await node.resume()
    t.strictSame([await callsOf(node).endOf(id), calls], [finished('expired'), 1])
  }),
)

t.test('a run that a restore has lost does not block the erasure of its subject', t =>
  onVirtualTime(t, async world => {
    const process = workflow((_, flow) => flow.sleep('review', '30d'), { subject: () => 'ann' })
    const options = { aggregates, partitions: 2, processes: [process] }
    const old = await world.start('a', options)
    await world.advance(3000)
    const backup = await Array.fromAsync(old.backup())
    await callsOf(old).emit('Placed')
    await world.advance(3000)
    t.match(await callsOf(old).stateOf(), { waitingFor: ['review'] })
    world.kill('a')

    await world.diskOf('b').keys.join(exportKeys(world.diskOf('a').keys))
    await restore(world, backup)
    const node = await world.start('b', options)
    t.match(await node.forget('ann', { timeoutMs: 3000 }), { complete: true })
  }),
)

for (const how of ['restore', 'regrouping'])
  t.test(`a ${how} after stop-writes loses nothing, so giveUpAfter counts as usual`, t =>
    onVirtualTime(t, async world => {
      const keys = []
      const options = { aggregates, processes: [payout(keys)] }
      const old = await world.start('a', { ...options, partitions: 2 })
      await callsOf(old).emit('Placed')
      await world.advance(3000)
      await old.stopWrites()
      if (how === 'restore') await restore(world, await Array.fromAsync(old.backup()))
      else await regroupInto(world, 'b', old.backup(), { partitions: 5, aggregates })
      world.kill('a')
      world.turnCalendar(48 * hourMs)
      const node = await world.start('b', options)
      await node.resume()
      const { emit, endOf, typesOf } = callsOf(node)
      await emit('Approved')
      t.strictSame(
        [await endOf(), keys.length, await typesOf('stock', 'o1')],
        [finished('paid'), 1, ['Reserve']],
      )
    }),
  )

t.test('a sleep that outlasts the lost history proves that it has not reached the step', async t => {
  const restores = [{ index: 50, timeMs: 200, lostAfterMs: 100 }]
  const step = { timeMs: 5000, index: 90 }
  const startOf = loneSleeps => giveUpStart({ startedMs: 10, loneSleeps }, step, restores)
  t.equal(startOf([]), 100)
  t.equal(startOf([{ index: 20, timeMs: 20, delayMs: 130 }]), 150)
  t.equal(startOf([{ index: 20, timeMs: 20, delayMs: 500 }]), 5000)
  t.equal(startOf([{ index: 60, timeMs: 4000, delayMs: 60 }]), 160)
  t.equal(
    giveUpStart({ startedMs: 300, loneSleeps: [] }, step, restores),
    5000,
    'a later run has no lost history',
  )
})
