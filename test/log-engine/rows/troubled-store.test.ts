// A node on a Store that is slow, hangs or throws.
import t from 'tap'
import { sharedMemoryStore } from '../../../src/index.ts'
import { pause } from '../../../src/time/waiting.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const never = () => new Promise(() => {})
const troubles = {
  'takes 15 s for each call': (call, clock) => pause(clock, 15_000).then(call),
  hangs: never,
  'hangs after a call has taken effect': call => call().then(never),
  'rejects after a call has taken effect': call => call().then(() => Promise.reject(new Error('reset'))),
  throws() {
    throw new TypeError('a bug')
  },
}

t.test('calls that the node gives up on return their connections', t =>
  onVirtualTime(t, async world => {
    const memory = sharedMemoryStore()
    const pool = { isSilent: false, held: 0, released: 0 }
    const through =
      method =>
      (argument, { signal }) => {
        if (!pool.isSilent) return method(argument)
        pool.held += 1
        signal.addEventListener('abort', () => pool.released++)
        return never()
      }
    const store = { ...memory, read: through(memory.read), write: through(memory.write) }
    await world.start('a', { aggregates: [counter], partitions: 1, store, bootstrap: [] })
    pool.isSilent = true
    await pause(world.clock, 9000)
    pool.isSilent = false
    t.strictSame([pool.held > 0, pool.released], [true, 0])
    await pause(world.clock, 11_000)
    t.equal(pool.released, pool.held)
  }),
)

for (const [name, trouble] of Object.entries(troubles))
  t.test(`a store that ${name} gives UNAVAILABLE in time, and nothing is lost or doubled`, t =>
    onVirtualTime(t, async world => {
      const memory = sharedMemoryStore()
      let isTroubled = false
      const through = method => argument =>
        isTroubled ? trouble(() => method(argument), world.clock) : method(argument)
      const store = { ...memory, read: through(memory.read), write: through(memory.write) }
      const start = () => world.start('a', { aggregates: [counter], partitions: 1, store, bootstrap: [] })
      const add = (node, by: number, timeoutMs: number) =>
        node.execute('counter', 'c', { type: 'Add', data: { by } }, { commandId: `add-${by}`, timeoutMs })
      const node = await start()
      await add(node, 1, 5000)

      isTroubled = true
      for (const by of [10, 100]) {
        const before = world.clock.now()
        await t.rejects(add(node, by, 5000), { code: 'UNAVAILABLE' })
        t.ok(world.clock.now() - before <= 5000)
      }
      isTroubled = false
      for (const by of [10, 100]) t.match(await add(node, by, 60_000), { type: 'accepted' })

      world.wipe('a')
      const { state } = await (await start()).loadAggregate('counter', 'c', { timeoutMs: 60_000 })
      t.strictSame(state, { total: 111 })
    }),
  )
