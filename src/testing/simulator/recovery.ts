// The last phase of a run with `recovers`: all nodes but one are lost, and the operator runs `recover` on the survivor.
//
// A recovery loses acknowledged commands, so the oracle and the checks that rely on it do not follow the recovered node.
// Each scenario checks what must hold across a recovery instead.
import { isGlynError } from '../../core/errors.ts'
import { planRecovery, type RecoveryPlan, recover } from '../../features/recovery/index.ts'
import type { Fleet } from './fleet.ts'
import { clocksApartMs, convergenceMsMax, type Phases } from './phases.ts'
import type { Dice } from './seeded-random.ts'
import { exportKeys } from './simulated-keys.ts'
import {
  createSimulatedNode,
  firstWallTimeMs,
  type SimulatedNode,
  type SimulatedWorld,
} from './simulated-node.ts'

const retryMs = 200

/** What a scenario can do. Virtual time runs while it waits, and no node is restarted. */
export interface RecoveryStage {
  /** A voter of as many partitions as any other node. */
  readonly survivor: SimulatedNode
  pause(ms: number): Promise<void>
  /** Repeats an attempt until it returns null. Its text, or its GlynError, says what is missing. */
  until(what: string, attempt: () => Promise<string | null>): Promise<void>
}

/** The steps run in this order, each for all scenarios before the next. The whole phase has one deadline. */
export interface RecoveryScenario {
  /** The cluster is healthy. */
  prepare?(stage: RecoveryStage): Promise<void>
  /** The survivor is down, and misses what the other nodes commit. */
  whileSurvivorIsDown?(stage: RecoveryStage): Promise<void>
  /** The survivor's disk is recovered, and `node` is starting on it. */
  afterRecovery(
    stage: RecoveryStage,
    recovered: { readonly node: SimulatedNode; readonly plan: RecoveryPlan },
  ): Promise<void>
}

export interface RecoveryInit {
  /** The world of the recovered node. Its application code must not report to the oracle. */
  readonly world: SimulatedWorld
  readonly fleet: Pick<Fleet, 'nodes' | 'copies' | 'ready'>
  readonly dice: Dice
  readonly runUntil: Phases['runUntil']
  readonly scenarios: readonly RecoveryScenario[]
}

/** Does nothing unless the cluster keeps its quorum without the survivor, and loses it without the others. */
export async function runRecovery(init: RecoveryInit): Promise<void> {
  const { world, fleet, scenarios } = init
  const { time, trace, violated } = world
  const voters = fleet.ready().filter(({ role }) => role === 'full')
  const replicas = voters[0]?.parts?.state().settings?.replicas ?? 0
  if (Math.min(voters.length, replicas) < 3) return
  const mostReplicas = Math.max(...voters.map(replicaCount))
  const survivor = init.dice.pick(voters.filter(node => replicaCount(node) === mostReplicas))
  let waitsFor = 'a scenario has not ended'
  let recovered: SimulatedNode | undefined
  let isDone = false

  const stage: RecoveryStage = {
    survivor,
    pause: ms => new Promise(resolve => time.after(ms, resolve)),
    async until(what, attempt) {
      for (;;) {
        const missing = await attempt().catch((error: unknown) => {
          if (isGlynError(error)) return error.message
          throw error
        })
        if (missing === null) return
        waitsFor = `${what}: ${missing}`
        await stage.pause(retryMs)
      }
    },
  }

  async function perform(): Promise<void> {
    await stage.pause(1)
    for (const scenario of scenarios) await scenario.prepare?.(stage)
    survivor.crash()
    for (const scenario of scenarios) await scenario.whileSurvivorIsDown?.(stage)
    for (const node of [...fleet.nodes, ...fleet.copies]) node.crash()
    trace.record(`all other nodes are lost, and the operator recovers ${survivor.peerId}`)
    const { node, plan } = await recoverNode(world, survivor)
    recovered = node
    node.start([])
    await Promise.all([
      stage.until('the recovered node starts', async () =>
        node.state === 'ready' ? null : (node.failure ?? `it is ${node.state}`),
      ),
      ...scenarios.map(scenario => scenario.afterRecovery(stage, { node, plan })),
    ])
    isDone = true
  }

  const deadline = time.now() + convergenceMsMax
  perform().catch((error: unknown) => violated(`the recovery failed: ${String(error)}`))
  await init.runUntil(() => isDone || time.now() > deadline)
  if (!isDone) violated(`the recovery, not within ${convergenceMsMax / 1000} s: ${waitsFor}`)
  recovered?.crash()
}

const replicaCount = ({ parts }: SimulatedNode): number =>
  parts?.dataPartitions().filter(parts.isLocal).length ?? 0

const unwatched: SimulatedWorld['watch'] = {
  hardening() {},
  durable() {},
  sent() {},
  listener: (_replica, _partition, { listener }) => listener,
}

/** Runs `recover` on the disk of a node that is down. Returns a machine with that disk, which has not started yet. */
async function recoverNode(
  world: SimulatedWorld,
  { peerId, role, disk }: SimulatedNode,
): Promise<{ readonly node: SimulatedNode; readonly plan: RecoveryPlan }> {
  const { time } = world
  const survivors = [{ path: peerId, peerId, store: disk.durable }]
  const plan = planRecovery(survivors)
  const timeMs = Math.ceil(firstWallTimeMs + time.turnedMs() + time.now() + clocksApartMs)
  await recover(plan, survivors, { timeMs, caller: 'the operator' })
  const node = createSimulatedNode(
    { ...world, dice: world.dice.apart('recovered'), watch: unwatched, ends() {} },
    { peerId, role, content: disk.durable },
  )
  await node.disk.keys.join(exportKeys(disk.keys))
  return { node, plan }
}
