// Whole nodes whose closed heads are recorded, and judged against the final logs.
import type { Test } from 'tap'
import { reaches } from '../../../src/pubsub/closed-heads.ts'
import { stampIn } from '../../../src/store/record-codec.ts'
import {
  add,
  entriesOf,
  idIn,
  leaderOf,
  type Member,
  required,
  settle,
  startMember,
} from '../../support/steering.ts'
import type { World } from '../../support/virtual-cluster.ts'

export const partitions = [1, 2, 3, 4, 5, 6]
export const closedOf = (node: Member) => node.parts.pubsub.closedHeads

export const write = async (node: Member, partition: number) =>
  (await node.execute('counter', idIn(partition, partitions.length), add(1))).position

/** Returns how long the closed heads took to reach those of the feed. */
export async function timeToClose(world: World, node: Member): Promise<number> {
  const startMs = world.clock.now()
  const heads = node.parts.feed.heads()
  closedOf(node).request()
  await world.until(() => reaches(closedOf(node).heads(), heads), 'closed heads', {
    everyMs: 1,
    withinMs: 5000,
  })
  return world.clock.now() - startMs
}

export const wallClockOffBy = (ms: number) => ports => ({
  clock: { ...ports.clock, wallTime: () => ports.clock.wallTime() + ms },
})

/** The stamp of each entry of a partition, by index - 1. */
export const stampsOf = (world: World, partition: number) =>
  entriesOf(required(leaderOf(world, partition)), partition).map(({ kind, payload }) =>
    kind === 'command' ? stampIn(payload) : undefined,
  )

export function createScene(world: World, common = {}) {
  const published: ReadonlyMap<number, number>[] = []
  const leftOut = new Set<number>()
  /** The positions of each client's commands, in the order sent. */
  const clients: { partition: number; index: number }[][] = []

  async function start(name: string, options = {}, tuning = undefined, ports = undefined) {
    const node = await startMember(
      world,
      name,
      { partitions: partitions.length, ...common, ...options },
      tuning,
      ports,
    )
    const anticipate = () => closedOf(node).anticipate(Number.POSITIVE_INFINITY)
    anticipate()
    node.parts.feed.onAdvance(anticipate)
    closedOf(node).onAdvance(() => {
      published.push(closedOf(node).heads())
      for (const partition of closedOf(node).leftOut()) leftOut.add(partition)
    })
    return node
  }

  return {
    start,
    clients,
    async startAll(...names: string[]) {
      const nodes = []
      for (const name of names) nodes.push(await start(name))
      await settle(world)
      await world.advance(1000)
      return nodes
    },
    /** Three clients await each command while the action runs. */
    async underLoad(nodes: readonly Member[], action: () => Promise<unknown>) {
      let isDone = false
      const pick = list => list[Math.floor(world.random() * list.length)]
      const running = [0, 1, 2].map(async () => {
        const positions = []
        clients.push(positions)
        while (!isDone) {
          for (let count = 0; count < 3; count += 1)
            positions.push(await write(pick(nodes), pick(partitions)))
          await world.advance(150 * world.random())
        }
      })
      await action()
      isDone = true
      await Promise.all(running)
    },
    async verify(t: Test) {
      await world.until(() => partitions.every(partition => leaderOf(world, partition)), 'leaders')
      const logs = partitions.map(partition => stampsOf(world, partition))
      const stampsIn = slice => logs.flatMap((log, at) => slice(log, at + 1)).filter(Boolean)
      const open = published.filter(
        heads =>
          Math.max(...stampsIn((log, partition) => log.slice(0, heads.get(partition)))) >=
          Math.min(...stampsIn((log, partition) => log.slice(heads.get(partition)))),
      )
      const descents = list => list.filter((stamp, at) => !(stamp > (list[at - 1] ?? 0)))
      t.ok(published.length > 3, 'the heads advance')
      t.same([...leftOut], [], 'no partition is left out')
      t.same(open.slice(0, 3), [], 'all heads include exactly the entries up to a stamp')
      t.same(
        logs.flatMap(log => descents(log.filter(Boolean))),
        [],
        'stamps rise within a partition',
      )
      t.same(
        clients.flatMap(sent => descents(sent.map(({ partition, index }) => logs[partition - 1][index - 1]))),
        [],
        'the commands of each client have rising stamps',
      )
    },
  }
}
