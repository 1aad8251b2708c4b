// A fatal error ends a start or a graceful stop wherever it is. The rules of test/sim/port-rules.ts check what is left.
import t from 'tap'
import { locations, note, withKeyCopy } from '../features/archive/customers.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const fatal = new Error('the directory was taken')

/** Starts node `a`. `failsIn` names the step of the start during which it fails. */
function startFailing(world: World, failsIn?: string) {
  const node = { fail() {}, reported: [], lateCalls: [] }
  let isClosed = false
  const step =
    (name, run) =>
    async (...args) => {
      const result = await run(...args)
      if (name !== failsIn) return result
      node.fail()
      await world.advance(3000)
      return result
    }
  const options = { ...withKeyCopy, onFatal: error => node.reported.push(error) }
  const starting = world.start('a', options, {}, ports => ({
    openDirectory: step('openDirectory', async request => {
      node.fail = () => request.onTaken(fatal)
      const directory = await ports.openDirectory(request)
      const store = new Proxy(directory.store, {
        get(target, key) {
          if (isClosed) node.lateCalls.push(key)
          return target[key]
        },
      })
      async function close() {
        isClosed = true
      }
      return { ...directory, store, close }
    }),
    startMesh: step('startMesh', ports.startMesh),
    onAssembled({ reactions, raft, membership, erasure }) {
      reactions.start = step('reactions.start', reactions.start)
      if (raft) raft.bootstrap = step('raft.bootstrap', raft.bootstrap)
      membership.putSelf = step('membership.putSelf', membership.putSelf)
      erasure.whenReady = step('erasure.whenReady', erasure.whenReady)
    },
  }))
  return Object.assign(node, { starting })
}

const steps = ['openDirectory', 'startMesh', 'reactions.start', 'membership.putSelf', 'erasure.whenReady']

for (const engine of ['raft', 'database'] as const)
  for (const step of engine === 'raft' ? [...steps, 'raft.bootstrap'] : steps)
    t.test(`a fatal error during ${step} ends the start, with ${engine}`, t =>
      onVirtualTime(
        t,
        async world => {
          const { starting, reported, lateCalls } = startFailing(world, step)
          t.equal(await starting.catch(error => error), fatal)
          await world.advance(10_000)
          t.same({ reported, lateCalls }, { reported: [fatal], lateCalls: [] })
          t.notMatch(world.logs.join('\n'), 'node: ready')
        },
        { engine },
      ),
    )

t.test('a start reports the fatal error, and not the failure that follows from it', t =>
  onVirtualTime(t, async world => {
    const starting = world.start('a', { onFatal() {} }, {}, () => ({
      async openDirectory({ onTaken }) {
        onTaken(fatal)
        throw new Error('the store is closed')
      },
    }))
    t.equal(await starting.catch(error => error), fatal)
  }),
)

for (const [when, afterMs] of [
  ['before the final copy', 1],
  ['during the final copy', 2000],
  ['while the node looks for what the archive lacks', 4700],
])
  t.test(`a fatal error ${when} ends the stop with a warning`, t =>
    onVirtualTime(t, async world => {
      const a = startFailing(world)
      const node = await a.starting
      for (const name of ['b', 'c']) await world.start(name, withKeyCopy)
      await world.untilVoters(node, 3)
      world.bucket(locations.archive).fault = () => 'hang-forever'
      await note(node, 'ann')
      const closing = node.close()
      await world.advance(afterMs)
      a.fail()
      const failedAt = world.clock.now()
      await closing
      t.ok(world.clock.now() - failedAt < 1000)
      await world.advance(3000)
      t.same(a.lateCalls, [])
      t.match(world.logs.join('\n'), / a warn archive: the final copy failed: .*Keep the data directories/)
    }),
  )
