// A release stops more runs than a reaction reads ahead. `STOPPED_RUNS=10000` runs the test at a larger size.
import t from 'tap'
import { finished, startShop, workflow } from './shop.ts'

const count = Number(process.env['STOPPED_RUNS'] ?? 1100)
const ids = Array.from({ length: count }, (_, at) => `o${at}`)
t.setTimeout(Math.max(120_000, count * 100))

t.test(
  `a release that stops ${count} runs delays no other workflow, and its rollback continues all`,
  async t => {
    const calls = []
    const good = workflow(async (_, flow) => {
      await flow.waitFor('Paid', { timeout: '3d' })
      await flow.step('ship', () => void calls.push(flow.id))
      return (await flow.waitFor('Delivered', { timeout: '3d' }))?.type
    })
    // No run has reached the bug yet, so the gate lets it pass.
    const bad = workflow(async (_, flow) => (await flow.waitFor('Paid', { timeout: '3d' })).data.card.number)
    const other = workflow((_, flow) => flow.step('greet', () => 'done'), { name: 'other', startOn: 'Asked' })
    const { cluster, node, emit, stateOf, problems } = await startShop(t, good, {
      processes: [good, other],
      partitions: 1,
    })

    async function emitAll(type: string): Promise<void> {
      for (let at = 0; at < count; at += 500)
        await Promise.all(ids.slice(at, at + 500).map(id => emit(type, id)))
    }
    /** Returns the virtual time that a run of the other workflow takes. */
    async function timeOther(id: string): Promise<number> {
      const beganMs = cluster.now().getTime()
      await emit('Asked', id)
      t.strictSame((await node.processes.waitForEnd('other', id)).state, finished('done'))
      return cluster.now().getTime() - beganMs
    }

    await emitAll('Placed')
    await cluster.settle()
    const usualMs = await timeOther('before')

    await cluster.deploy({ processes: [bad, other] })
    await emitAll('Paid')
    const whileStoppingMs = await timeOther('while they stop')
    await cluster.advance('1m')
    t.match(await problems(), `${count} runs of workflow fulfil are stopped`)
    await emitAll('Delivered')
    await cluster.advance('1m')
    const whileStoppedMs = await timeOther('while they are stopped')
    t.strictSame(calls, [])

    await cluster.deploy({ processes: [good, other] })
    const whileContinuingMs = await timeOther('while they continue')
    const times = { usualMs, whileStoppingMs, whileStoppedMs, whileContinuingMs }
    t.ok(Math.max(...Object.values(times)) <= usualMs + 100, JSON.stringify(times))

    await cluster.advance('1m')
    const ends = new Set<string>()
    for (const id of ids) ends.add(JSON.stringify(await stateOf(id)))
    t.strictSame([...ends], [JSON.stringify(finished('Delivered'))])
    t.strictSame(calls.toSorted(), ids.toSorted(), 'each run has called its step once')
    t.notMatch(await problems(), 'workflow')
  },
)
