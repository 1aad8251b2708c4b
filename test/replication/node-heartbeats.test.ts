// What two nodes say to each other for all of the quiescent groups that they share.
import t from 'tap'
import type { Raft } from '../../src/raft/raft.ts'
import { createNodeHeartbeats } from '../../src/replication/node-heartbeats.ts'
import type { RaftGroup } from '../../src/replication/raft-groups.ts'

const electionTicks = 8

function setting({ self = 'a/s', members = [] as readonly string[] } = {}) {
  const greeted: string[] = []
  const told: string[] = []
  const woken: string[] = []
  let changePeer: (peerId: string, connected: boolean) => void = () => {}
  const heartbeats = createNodeHeartbeats({
    self,
    members: () => members,
    mesh: {
      onPeerChange(listener) {
        changePeer = listener
      },
    },
    electionTicks,
    greet(id, { nextTicks, silent }) {
      greeted.push(id)
      told.push(`${id}: next in ${nextTicks}${silent.map(one => `, ${one} is silent`)}`)
    },
    schedule: ({ partition }) => woken.push(`scheduled ${partition}`),
  })
  heartbeats.start()
  /** One that is quiescent until it is told that somebody is not heard. */
  const group = (partition: number, trusted: readonly string[]): RaftGroup => {
    let isQuiescent = true
    const raft: Partial<Raft> = {
      quiescentWith: () => (isQuiescent ? trusted : null),
      reportUnreachable(id, ticks) {
        isQuiescent = false
        woken.push(`${partition}: ${id} for ${ticks}`)
      },
    }
    return { partition, raft: raft as Raft } as Partial<RaftGroup> as RaftGroup
  }
  return {
    heartbeats,
    greeted,
    told,
    woken,
    group,
    changePeer: (peerId: string) => changePeer(peerId, false),
  }
}

t.test(
  'however many groups a node shares with older releases, it sends each of them a frame every other tick',
  async t => {
    const { heartbeats, greeted, group } = setting()
    for (let partition = 1; partition <= 1000; partition += 1)
      heartbeats.follow(group(partition, ['b/s', 'c/s']))
    for (let tick = 1; tick <= 4; tick += 1) heartbeats.tick()
    t.same(greeted, ['b/s', 'c/s', 'b/s', 'c/s'])
  },
)

t.test('the groups that trust a node are told when it is not heard for an election timeout', async t => {
  const { heartbeats, greeted, woken, group } = setting()
  heartbeats.follow(group(1, ['b/s']))
  heartbeats.follow(group(2, ['b/s', 'c/s']))
  heartbeats.follow(group(3, ['c/s']))
  for (let tick = 1; tick < electionTicks; tick += 1) heartbeats.tick()
  t.same(woken, [])
  heartbeats.received('c/s', undefined)
  heartbeats.tick()
  t.same(woken, ['1: b/s for 8', 'scheduled 1', '2: b/s for 8', 'scheduled 2'])
  greeted.length = 0
  heartbeats.tick()
  heartbeats.tick()
  t.same(greeted, ['c/s'], 'nothing is said to a node that no group trusts')
})

t.test('the groups that trust a node are told when its connection ends or is new', async t => {
  const { heartbeats, woken, group, changePeer } = setting()
  heartbeats.follow(group(1, ['b/s']))
  heartbeats.follow(group(2, ['c/s']))
  heartbeats.tick()
  changePeer('b')
  t.same(woken, ['1: b/s for 1', 'scheduled 1'])
})

t.test('a group that works again, or is none of this node any more, trusts nobody', async t => {
  const { heartbeats, greeted, group } = setting()
  const [one, two] = [group(1, ['b/s']), group(2, ['c/s'])]
  heartbeats.follow(one)
  heartbeats.follow(two)
  one.raft.reportUnreachable('b/s', 0)
  heartbeats.follow(one)
  heartbeats.forget(two)
  heartbeats.tick()
  heartbeats.tick()
  t.same(greeted, [])
})

const eight = [...'bcdefghi'].map(name => `${name}/s`)
const says = (nextTicks: number) => ({ nextTicks, silent: [] })

t.test('two nodes watch this one, and the others hear from it now and then', async t => {
  const { heartbeats, told, group } = setting({ self: 'h2/s' })
  heartbeats.follow(group(1, eight))
  for (const id of eight) heartbeats.received(id, says(16))
  heartbeats.tick()
  heartbeats.tick()
  const watchers = ['i/s', 'b/s']
  t.same(
    told.splice(0),
    eight.map(id => `${id}: next in ${watchers.includes(id) ? 2 : 16}`),
  )
  for (let tick = 3; tick <= 34; tick += 1) heartbeats.tick()
  for (const id of eight)
    t.equal(told.filter(text => text.startsWith(id)).length, watchers.includes(id) ? 16 : 2, id)
})

t.test('who watches a node tells all members when it is not heard', async t => {
  const { heartbeats, told, woken, group } = setting({ members: ['b/s', 'c/s', 'x/s'] })
  heartbeats.follow(group(1, ['b/s']))
  heartbeats.follow(group(2, ['c/s']))
  heartbeats.received('b/s', says(2))
  heartbeats.received('c/s', says(16))
  for (let tick = 1; tick < electionTicks; tick += 1) heartbeats.tick()
  t.same(woken, [])
  heartbeats.received('c/s', says(16))
  heartbeats.tick()
  t.same(woken, ['1: b/s for 8', 'scheduled 1'])
  t.same(
    told.filter(text => text.includes('silent')),
    ['c/s: next in 0, b/s is silent', 'x/s: next in 0, b/s is silent'],
  )
})

t.test('groups go on when a watcher says that their node is silent, or that may be cut off, too', async t => {
  const { heartbeats, woken, group } = setting()
  for (const [place, id] of ['b/s', 'c/s', 'd/s', 'e/s'].entries()) {
    heartbeats.follow(group(place + 1, [id]))
    heartbeats.received(id, says(16))
  }
  for (let tick = 1; tick <= electionTicks; tick += 1) heartbeats.tick()
  heartbeats.received('c/s', says(16))
  heartbeats.received('e/s', { nextTicks: 0, silent: ['b/s', 'c/s'] })
  heartbeats.received('c/s', undefined)
  t.same(woken, [], 'it is heard until the next tick, or not')
  heartbeats.tick()
  t.same(woken, ['1: b/s for 8', 'scheduled 1', '3: d/s for 0', 'scheduled 3'])
})

t.test('a node of which nobody says that it is silent is missed in the end', async t => {
  const { heartbeats, woken, group } = setting()
  heartbeats.follow(group(1, ['b/s']))
  heartbeats.received('b/s', says(16))
  for (let tick = 1; tick < 48; tick += 1) heartbeats.tick()
  t.same(woken, [])
  heartbeats.tick()
  t.same(woken, ['1: b/s for 8', 'scheduled 1'])
})

t.test('who comes back as an older release gets its frame every other tick again', async t => {
  const { heartbeats, greeted, group, changePeer } = setting()
  heartbeats.follow(group(1, eight))
  for (const id of eight) heartbeats.received(id, says(16))
  changePeer('f')
  heartbeats.follow(group(2, ['f/s']))
  for (let tick = 1; tick < electionTicks; tick += 1) heartbeats.tick()
  t.equal(greeted.filter(id => id === 'f/s').length, 3)
})
