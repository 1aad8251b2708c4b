// Counts what the nodes of a simulated cluster send to each other, when idle and under a steady load.
import type { Transfer } from '../../src/mesh/memory/memory-mesh.ts'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { createVirtualWorld, type ReplacePorts } from '../../src/testing/cluster/virtual-world.ts'
import { pause } from '../../src/time/waiting.ts'
import { counter } from '../support/counter.ts'

export interface TrafficPlan {
  readonly nodes: number
  readonly partitions: number
  readonly queries: number
  /** Undefined runs the queries on every node. */
  readonly copies: number | undefined
  readonly perSecond: number
  readonly seconds: number
}

export type TrafficKind = 'raft' | 'calls' | 'gossip'

/** Averages over all nodes. */
export interface Traffic {
  readonly idleMessagesPerSecond: number
  /** Received per command and node. */
  readonly messages: Record<TrafficKind, number>
  readonly bytes: Record<TrafficKind, number>
  /** The events that the queries of one node handle per command. */
  readonly handled: number
  readonly leaderships: { readonly min: number; readonly max: number }
}

const settleMsMax = 300_000
const noTraffic = (): Record<TrafficKind, number> => ({ raft: 0, calls: 0, gossip: 0 })

/** A frame of Raft carries the messages of all partitions. Calls are forwarded commands, fetches and their answers. */
const kindOf = ({ kind, channel }: Transfer): TrafficKind =>
  kind === 'frame' && channel !== 'rpc' ? 'raft' : 'calls'

export async function countTraffic(plan: TrafficPlan): Promise<Traffic> {
  const world = createVirtualWorld({ seed: 1 })
  try {
    return await world.driver.drive(run(world, plan))
  } finally {
    await world.close()
  }
}

async function run(world: ReturnType<typeof createVirtualWorld>, plan: TrafficPlan): Promise<Traffic> {
  const { clock } = world
  const { partitions, copies, perSecond, seconds } = plan
  let [messages, bytes, handled] = [noTraffic(), noTraffic(), 0]
  world.network.setFate(transfer => {
    if (transfer.kind === 'gossip') return 0.5
    messages[kindOf(transfer)] += 1
    bytes[kindOf(transfer)] += transfer.bytes
    return 0.2 + 0.6 * world.random()
  })
  // The simulated mesh floods, unlike gossipsub. A message therefore counts once for each node that must verify it.
  const countingGossip: ReplacePorts = ports => ({
    async startMesh(request) {
      const mesh = await ports.startMesh(request)
      const publish: typeof mesh.publish = (topic, data) => {
        messages.gossip += plan.nodes - 1
        bytes.gossip += (plan.nodes - 1) * data.length
        return mesh.publish(topic, data)
      }
      return { ...mesh, publish }
    },
  })
  const queries = Array.from({ length: plan.queries }, (_, index) =>
    defineQuery({
      name: `q${index}`,
      ...(copies === undefined ? {} : { copies }),
      handle(_, events) {
        handled += events.length
      },
    }),
  )
  for (let index = 0; index < plan.nodes; index += 1)
    await world.start(`node-${index}`, { partitions, aggregates: [counter], queries }, {}, countingGossip)
  const nodes = world.nodes()
  const [first] = nodes

  async function isSettled(): Promise<boolean> {
    const placed = await first.queries.list()
    const isMoving = placed.some(one => one.copies?.retiring.length > 0 || one.copies?.nodes.length === 0)
    return !isMoving && (await first.placement()).asWanted
  }
  for (let calmSeconds = 0; calmSeconds < 3; calmSeconds = (await isSettled()) ? calmSeconds + 1 : 0) {
    if (clock.now() > settleMsMax) throw new Error(`${plan.nodes} nodes did not settle in ${settleMsMax} ms`)
    await pause(clock, 1000)
  }

  messages = noTraffic()
  await pause(clock, 5000)
  const idleMessagesPerSecond = (messages.raft + messages.calls + messages.gossip) / 5 / plan.nodes

  ;[messages, bytes, handled] = [noTraffic(), noTraffic(), 0]
  const commands = perSecond * seconds
  const sent: Promise<unknown>[] = []
  for (let index = 0; index < commands; index += 1) {
    sent.push(nodes[index % nodes.length].execute('counter', `c-${index}`, { type: 'Add', data: { by: 1 } }))
    await pause(clock, 1000 / perSecond)
  }
  await Promise.all(sent)
  const perCommand = ({ raft, calls, gossip }: Record<TrafficKind, number>) => {
    const divisor = commands * plan.nodes
    return { raft: raft / divisor, calls: calls / divisor, gossip: gossip / divisor }
  }
  const counted = { messages: perCommand(messages), bytes: perCommand(bytes) }
  // A query that nobody reads collects its events for up to half a second.
  await pause(clock, 2000)
  const leads = (await first.placement()).nodes.map(node => node.leads)
  return {
    idleMessagesPerSecond,
    ...counted,
    handled: handled / commands / plan.nodes,
    leaderships: { min: Math.min(...leads), max: Math.max(...leads) },
  }
}
