// A cluster on virtual time whose query `totals` asks for copies, and can be broken on single nodes.
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { startMember } from '../../support/steering.ts'
import type { World } from '../../support/virtual-cluster.ts'
import { totals } from '../live-queries/totals.ts'

export function placedCluster(world: World, fields = {}, shared: Partial<NodeOptions> = {}) {
  /** The nodes on which `handle` throws. */
  const broken = new Set<string>()
  const names = (): string[] => world.nodes().map(({ peerId }) => peerId)

  function queryOn(name: string, own = {}) {
    const plain = totals()
    const handle = (...input) => {
      if (broken.has(name)) throw new Error('broken on purpose')
      plain.handle(...input)
    }
    const slow = async () => {
      await world.advance(4000)
      return name
    }
    return totals({ node: () => name, slow }, { copies: 2, handle, onMessage: undefined, ...fields, ...own })
  }

  const cluster = {
    broken,
    queryOn,
    start: (name: string, options: Partial<NodeOptions> = {}, tuning?, ports?) =>
      startMember(world, name, { queries: [queryOn(name)], ...shared, ...options }, tuning, ports),
    node: (name: string) => world.nodes().find(({ peerId }) => peerId === name),
    /** The nodes that have a read model. */
    async running(): Promise<string[]> {
      const all = await Promise.all(world.nodes().map(node => node.status()))
      return names().filter((_, index) => all[index].queries.some(({ name }) => name === 'totals'))
    },
    placement: () => world.partsOf(names()[0]).state().queryPlacements.get('totals'),
    /** Waits until exactly the holders run the query. Returns them, and the other nodes. */
    async settled(count = fields.copies ?? 2, options = {}) {
      await world.until(
        async () => {
          const { holders = [], retiring = [] } = cluster.placement() ?? {}
          const running = (await cluster.running()).sort()
          return holders.length === count && retiring.length === 0 && running.join() === holders.join()
        },
        () => `${count} copies: ${JSON.stringify(cluster.placement())}`,
        options,
      )
      const { holders } = cluster.placement()
      return { holders, others: names().filter(name => !holders.includes(name)) }
    },
    async startAll(...all: string[]) {
      for (const name of all) await cluster.start(name)
      await world.untilVoters(world.nodes()[0], Math.min(3, world.nodes().length))
      return await cluster.settled()
    },
  }
  return cluster
}
