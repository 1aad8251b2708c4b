import t from 'tap'
import { replayCommand, seedRuns, settingsOf } from './seed-runs.ts'
import { raftWorlds, worlds } from './worlds.ts'

const settings = settingsOf({})
const draw = (count: number, isTimeUp = () => false) => seedRuns({ settings, from: 700, count, isTimeUp })

t.test('one round runs every world on each engine that it supports', async t => {
  const round = [...draw(settings.length)]
  const worldsOn = engine => round.flatMap(run => (run.engine === engine ? [run.world] : [])).sort()
  const all = Object.keys(worlds).sort()
  t.strictSame(worldsOn('raft'), all)
  t.strictSame(
    worldsOn('database'),
    all.filter(world => !(world in raftWorlds)),
  )
})

t.test('a world or an engine narrows the draw', async t => {
  t.match(settingsOf({ world: 'ends' }), [{ engine: 'raft' }, { engine: 'database' }, { engine: 'store' }])
  t.strictSame(settingsOf({ world: 'ends', engine: 'database' }), [{ world: 'ends', engine: 'database' }])
})

t.test('the first seed determines the draw', async t => {
  t.match([...draw(3)], [{ seed: 700 }, { seed: 701 }, { seed: 702 }])
  t.strictSame([...draw(100)], [...draw(100)])
})

t.test('a world gets both even and odd seeds on one engine', async t => {
  const runs = seedRuns({
    settings: settingsOf({ world: 'loads' }),
    from: 1,
    count: 40,
    isTimeUp: () => false,
  })
  const remainders = runs.filter(run => run.engine === 'raft').map(run => run.seed % 2)
  t.equal(new Set(remainders).size, 2)
})

t.test('no further seed starts when the time is up', async t => {
  let isTimeUp = false
  const runs = draw(10, () => isTimeUp)
  t.match([runs.next(), runs.next()], [{ done: false }, { done: false }])
  isTimeUp = true
  t.strictSame([...runs], [])
})

t.test('the command for a replay names the seed, the world and the engine', async t => {
  const command = replayCommand({ seed: 7, world: 'ends', engine: 'database' })
  t.equal(command, 'npm run sim -- --seed 7 --world ends --engine database')
})
