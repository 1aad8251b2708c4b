// A node that reaches nobody suspects its own network first, and shows its last dial error. A query is not blamed
// for the network.
import t from 'tap'
import { RefusedDialError, toDialError } from '../../src/mesh/dialling/dial-error.ts'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { note } from '../sim/bandwidth-world.ts'
import { counter } from '../support/counter.ts'
import { withRelays } from '../support/memory-relays.ts'
import { add } from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

async function form(world: World, adapt = undefined) {
  world.network.setDialling(withRelays)
  const start = (name: string, more = {}) =>
    world.start(name, { aggregates: [counter], partitions: 2, ...more }, {}, adapt)
  const [a, b] = [await start('a'), await start('b'), await start('c')]
  await world.untilVoters(a, 3)
  const leaf = await start('leaf', { role: 'query' })
  await start('other', { role: 'query' })
  await world.advance(5000)
  return { a, b, leaf }
}
const onRaft = (name: string, body: (t, world: World) => Promise<void>) =>
  t.test(name, t => onVirtualTime(t, world => body(t, world), { engine: 'raft' }))
const full = ['a', 'b', 'c']

for (const [title, lost] of [
  ['every member', [...full, 'other']],
  ['all but another leaf', full],
] as const)
  onRaft(`a leaf that has lost ${title} is not told to recover the cluster`, async (t, world) => {
    const { a, leaf } = await form(world)
    for (const name of lost) world.network.cut('leaf', name)
    for (const name of full) world.network.cut('other', name)
    await world.advance(40_000)
    t.match(await a.execute(counter, 'c-1', add(1)), { type: 'accepted' })
    const { problems } = await leaf.status()
    t.match(problems, [
      /^this node is cut off from the cluster.*the last attempt to dial node \w failed: \/memory\/\w does not answer\. Check the network of this machine first/,
    ])
    const refusal = await leaf.removeMember('c').catch(error => error.message)
    t.notMatch([...problems, refusal].join(), /recover|quorum|members remove/)
    for (const name of lost) world.network.heal('leaf', name)
    await world.advance(20_000)
    t.notMatch((await leaf.status()).problems.join(), /cut off|last attempt/)
  })

onRaft('a sole surviving voter suspects itself first, and still gets the runbook', async (t, world) => {
  const { a } = await form(world)
  for (const name of ['b', 'c', 'leaf', 'other']) world.kill(name)
  await world.advance(40_000)
  t.match((await a.status()).problems, [
    /no quorum.*last attempt to dial node \w failed: .*check its network first.*quorum-loss\.md and glyn-node recover/,
  ])
  t.match(world.logs.join('\n'), /a warn .*no contact .*the last attempt to dial a member failed/)
})

onRaft('a member that a certificate keeps out is not to be restarted or removed', async (t, world) => {
  const expired = toDialError(new RefusedDialError('certificate has expired. Renew it'))
  const { a } = await form(world, ports => ({
    async startMesh(request) {
      const mesh = await ports.startMesh(request)
      return {
        ...mesh,
        dialErrorOf: peerId => mesh.dialErrorOf(peerId) && (peerId === 'c' ? expired : undefined),
      }
    },
  }))
  world.kill('c')
  await world.advance(20_000)
  t.match((await a.status()).problems, [
    /^node c .* the last attempt to dial node c failed: certificate has expired\. Renew it$/,
  ])
})

onRaft('a query behind a link that drops large packets is not told to correct its code', async (t, world) => {
  const notes = defineQuery({ name: 'notes', init() {}, handle() {}, answer: { isUp: () => true } })
  const options = { aggregates: [note], partitions: 1 }
  const a = await world.start('a', options)
  const leaf = await world.start('leaf', { ...options, role: 'query', queries: [notes] })
  await world.advance(5000)
  world.network.setFate(({ bytes }) => (bytes > 10_000 ? 'lost' : 2))
  await a.execute('note', 'n', { type: 'Note', data: { bytes: 100_000 } })
  await world.advance(90_000)
  t.match((await leaf.status()).problems, [
    /^query notes receives no events: .* Its code is not the cause.*node-and-disk-faults\.md#network-faults$/,
  ])
  world.network.setFate(() => 2)
  await world.advance(30_000)
  t.match(await leaf.status(), { problems: [], queries: [{ state: 'running', lag: 0 }] })
})
