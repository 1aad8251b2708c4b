// The outside of the handlers, and the workers of the consumers. Both are slow, and fail for some events until they are repaired.
import { hasCode } from '../../../src/core/errors.ts'
import { pause } from '../../../src/time/waiting.ts'
import type { Service } from './application.ts'
import type { Cluster, Run } from './cluster.ts'
import { type DeliveryWatch, deliveryOf } from './delivery-watch.ts'

export function createReaders(
  { world, dice }: Run,
  watch: DeliveryWatch,
  current: () => Cluster | undefined,
) {
  const isBroken = new Map<string, boolean>()
  let failureRate = dice.pick([0.01, 0.04, 0.1])
  const durationMs = () => (dice.chance(0.02) ? 4000 : dice.pick([0, 5, 40, 200]))

  function fails(reader: string, eventId: string): boolean {
    const delivery = deliveryOf(reader, eventId)
    if (!isBroken.has(delivery)) isBroken.set(delivery, dice.chance(failureRate))
    return isBroken.get(delivery)
  }

  async function settle(cluster: Cluster, action: (consumers) => Promise<void>): Promise<boolean> {
    try {
      return (await cluster.attempt(node => action(node.consumers))) !== undefined
    } catch (error) {
      if (hasCode(error, 'LEASE_ENDED')) return false
      throw error
    }
  }

  return {
    serviceOf:
      (node: string, cluster: () => Cluster): Service =>
      async (handler, event, key) => {
        watch.begin(handler, event, key)
        const { partition } = event.position
        const term = cluster().termOf(partition, [node])
        // The clock of a killed node stops, so its calls never end.
        await pause(world.machines.get(node).process.clock, durationMs())
        if (fails(handler, event.id)) throw new Error('the service is down')
        watch.finish(handler, event.id)
        watch.prove(handler, event.id, { partition, term })
      },
    /** Pulls one batch, and acknowledges it up to the first event that fails. */
    async work(name: string): Promise<void> {
      const cluster = current()
      const options = { max: dice.pick([1, 3, 20]), leaseMs: 6000, timeoutMs: 1000 }
      const { lease, events = [] } =
        (await cluster?.attempt(node => node.consumers.pull(name, options)))?.result ?? {}
      if (events.length === 0 || cluster !== current()) return
      const failed = events.find(({ id }) => fails(name, id))
      const done = failed === undefined ? events : events.slice(0, events.indexOf(failed))
      for (const event of done) {
        watch.begin(name, event)
        watch.finish(name, event.id)
      }
      await pause(world.clock, durationMs())
      const isSettled = await settle(cluster, consumers =>
        failed === undefined
          ? consumers.ack(name, lease)
          : consumers.nack(name, lease, { event: failed.id, error: 'the service is down' }),
      )
      if (isSettled) for (const { id } of done) watch.prove(name, id, 'acknowledged')
    },
    /** Repairs this share of the failures. After all of them, no new one occurs. */
    repair(share: number): void {
      if (share === 1) failureRate = 0
      for (const delivery of isBroken.keys()) if (dice.chance(share)) isBroken.set(delivery, false)
    },
  }
}
