// Replaces a node that is down, kills a second node at one step of the move, and brings the old node back. The seeds
// take the steps in turn, first with the death of the replacement, and then with that of another node.
import { peerIdOf } from '../../../core/partitions/replica-id.ts'
import { majorityOf } from '../../../raft/quorum.ts'
import type { SimulationPlan } from '../simulation-plan.ts'
import type { Fleet } from '../world/fleet.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'
import type { VirtualTime } from '../world/virtual-time.ts'

/** A group that has not taken a step within this time does not need it. */
const stepMsMax = 20_000
/** Elections and changes of the voters finish within this time. */
const settleMs = 5000

/** Leaves the killed node down. Does nothing unless three nodes vote, because no node could be spared. */
export async function interruptReplacement(init: {
  readonly plan: SimulationPlan
  readonly dice: Dice
  readonly time: VirtualTime
  readonly fleet: Fleet
  readonly runUntil: (isReached: () => boolean) => Promise<void>
  readonly violated: (text: string) => void
}): Promise<void> {
  const { plan, dice, time, fleet } = init
  const holders = fleet.ready().filter(({ role }) => role === 'full')
  if (Math.min(holders.length, plan.replicas) < 3) return
  const statusesOf = (partition: number) =>
    fleet.present().flatMap(({ parts }) => parts?.engine.status(partition) ?? [])
  const wait = (ms: number, isDone = (): boolean => false): Promise<void> => {
    const untilMs = time.now() + ms
    return init.runUntil(() => isDone() || time.now() >= untilMs)
  }
  const has = (ids: readonly string[], node: SimulatedNode): boolean =>
    ids.map(peerIdOf).includes(node.peerId)

  const old = dice.pick(holders)
  old.crash()
  const fresh = fleet.addNode('full', dice.chance(0.7) ? old.name : undefined)
  fleet.start(fresh)
  const watched = dice.integer(0, plan.partitions)
  const hasTakenStep = (): boolean =>
    statusesOf(watched).some(({ configuration: { voters, learners } }) => {
      const steps = [
        has(learners, fresh),
        !has(voters, old),
        has(voters, fresh),
        !has([...voters, ...learners], old),
      ]
      return steps.at(plan.seed % steps.length) === true
    })
  await wait(stepMsMax, hasTakenStep)
  // The step is then on one node, on some, or committed.
  await wait(dice.pick([0, 2, 10]))
  const victim = plan.seed % 8 < 4 ? fresh : dice.pick(holders.filter(node => node !== old))
  victim.crash()
  await wait(settleMs)
  for (let partition = 0; partition <= plan.partitions && victim === fresh; partition += 1) {
    const voters = statusesOf(partition).find(({ canServe }) => canServe)?.configuration.voters ?? []
    if (fleet.ready().filter(node => has(voters, node)).length < majorityOf(voters.length))
      init.violated(`partition ${partition} has lost its quorum with the replacement of ${old.peerId}`)
  }
  fleet.start(old)
  await wait(dice.between(0, settleMs))
}
