// The world `workflows`. Runs continue while nodes crash or are cut off, releases are refused or rolled out, customers are
// forgotten, an older backup is restored and the cluster is regrouped. `provider.ts` and `customers.ts` have its checks.
// Each violation begins with the number of its guarantee in ../README.md.

import { exportKeys } from '../../../src/testing/simulator/world/simulated-keys.ts'
import { pause } from '../../../src/time/waiting.ts'
import { type Backup, type Cluster, createCluster, type Run } from '../regrouping/cluster.ts'
import { converge, repeat, runSeed } from '../regrouping/run-seed.ts'
import type { InternalOptions } from '../scenarios/simulate.ts'
import { applicationWith, type Release } from './application.ts'
import { createCustomers } from './customers.ts'
import { createProvider } from './provider.ts'

const convergenceMsMax = 120_000
/** Its run waits until the end, so the release gate always has a run to replay. */
const standingOrder = 't1/standing'
/** With these limits, a burst of one tenant becomes a backlog. */
const backlogLimits = {
  windowRows: 24,
  shareRows: { instance: 3, tenant: 4 },
  queuedInputs: 4,
  unmarkedRows: { handled: 3, repeatable: 5 },
  markRecords: 4,
  nodeTailRows: 100_000,
}

export const workflowWorld = (seed: number): InternalOptions => ({ seed, nodes: 3 })

export function simulateWorkflows(options: InternalOptions) {
  const counts = {
    accepted: 0,
    committed: 0,
    calls: 0,
    repeatedCalls: 0,
    approvals: 0,
    timeouts: 0,
    cancellations: 0,
    refunds: 0,
    heldErasures: 0,
  }
  return runSeed(options, 'workflows', counts, run => tellStory(run, options, counts))
}

async function tellStory(run: Run, { nodes, engine = 'raft' }: InternalOptions, counts) {
  const { world, dice, trace, violated } = run
  const { clock } = world
  /** It is undefined while one cluster replaces another. */
  let serving: Cluster | undefined
  const stage = { hasLoad: true, isHealed: false, outageUntilMs: 0, nextCrashMs: 5000 }
  let current: Release = { version: 1 }
  /** The nodes that have another release than the current one. */
  const releases = new Map<string, Release>()
  const cutOff = new Set<string>()
  const shopping: Promise<void>[] = []
  const customers = createCustomers(run, call, counts)
  const provider = createProvider(
    run,
    {
      asked: customers.asked,
      forgotten: customers.forgotten,
      isHealed: () => stage.isHealed,
      isDownFor: id => id.startsWith('t0/') && clock.now() < stage.outageUntilMs,
      isCutOff: node => cutOff.has(node),
      onCall: crashSometimes,
    },
    counts,
  )

  async function call<Result>(action: (node) => Promise<Result>): Promise<Result> {
    for (; ; await pause(clock, dice.between(50, 500))) {
      const answer = await serving?.attempt(action)
      if (answer !== undefined) return answer.result
    }
  }

  const shop = (tenant?: number) => void shopping.push(customers.shop(tenant).catch(world.driver.fail))

  /** A crash at a random time would rarely fall between a turn and its calls. */
  function crashSometimes(node: string): void {
    if (stage.isHealed || clock.now() < stage.nextCrashMs || !dice.chance(0.2)) return
    stage.nextCrashMs = clock.now() + dice.between(4000, 10_000)
    clock.after(dice.pick([0, 0, 20]), () => {
      if (serving?.running().includes(node)) serving.takeDown(node, dice.between(10, 2000))
    })
  }

  function nextCluster(name: string, layout = drawLayout()): Cluster {
    trace.record(`cluster ${name} has ${JSON.stringify(layout)}`)
    const applicationOn = (node: string) =>
      applicationWith(layout, provider.calledFrom(node), releases.get(node) ?? current)
    return createCluster(run, {
      name,
      layout,
      nodes,
      engine,
      tuning: { limits: { backlogLimits } },
      applicationOn,
    })
  }

  const drawLayout = (): Cluster['layout'] => ({
    grouped: dice.pick([undefined, true]),
    partitions: dice.pick([1, 2, 3]),
  })

  async function deploy(cluster: Cluster, node: string, release: Release): Promise<void> {
    while (!cluster.running().includes(node)) await pause(clock, 100)
    trace.record(`${node} gets ${JSON.stringify(release)}`)
    releases.set(node, release)
    cluster.takeDown(node, dice.between(10, 300))
    await pause(clock, dice.between(500, 2000))
  }

  /** Each happens once in a seed, in a random order. */
  const incidents: Record<string, (cluster: Cluster) => Promise<void>> = {
    async 'a release that does not fit'(cluster) {
      const node = dice.pick(cluster.names)
      await deploy(cluster, node, { ...current, isMisfit: true })
      await converge(
        run,
        async () => {
          const status = await cluster.call(one => one.status(), node)
          if (world.machines.get(node)?.node?.readiness().isReady)
            violated(`11: ${node} is ready with a release that would stop ${standingOrder}`)
          const isRefused = status.problems.some(text => text.includes('workflow fulfil is refused'))
          return isRefused ? undefined : `11: ${node} does not refuse its release`
        },
        convergenceMsMax,
      )
      await deploy(cluster, node, current)
      releases.clear()
    },
    /** The old nodes stop the runs of the new version, until they have it too. */
    async 'a new version'(cluster) {
      const next = { version: current.version + 1 }
      for (const node of cluster.names) await deploy(cluster, node, next)
      current = next
      releases.clear()
    },
    async 'a node that is cut off'({ names }) {
      const node = dice.pick(names)
      const others = names.filter(name => name !== node)
      cutOff.add(node)
      for (const other of others) world.network.cut(node, other)
      await pause(clock, dice.between(1000, 5000))
      for (const other of others) world.network.heal(node, other)
      clock.after(2000, () => cutOff.delete(node))
    },
    async 'a burst of a tenant whose calls fail'() {
      stage.outageUntilMs = clock.now() + dice.between(1000, 5000)
      for (let count = 0; count < 15; count += 1) shop(0)
    },
    async 'a write stop'(cluster) {
      await stopWrites(cluster)
      if (dice.chance(0.5)) cluster.crash()
      await pause(clock, dice.between(0, 3000))
      await cluster.call(node => node.resumeWrites())
    },
    async 'a pause'(cluster) {
      await cluster.call(node => node.processes.pause('fulfil'))
      await pause(clock, dice.between(0, 3000))
      await cluster.call(node => node.processes.resume('fulfil'))
    },
  }
  const due = Object.keys(incidents)

  const stopWrites = (cluster: Cluster) =>
    cluster.call(node => node.stopWrites({ waitMs: dice.pick([0, 3000]), timeoutMs: 10_000 }))

  /** Prefers recent customers, whose runs have not ended. */
  async function forgetSomebody(cluster: Cluster): Promise<void> {
    const { placed } = customers
    if (placed.length > 0) await customers.forget(cluster, dice.pick(placed.slice(dice.pick([-2, -2, 0]))))
  }

  async function operate(cluster: Cluster): Promise<void> {
    for (let round = 0; round < 2; round += 1) {
      await pause(clock, dice.between(500, 2500))
      const [incident] = due.splice(dice.integer(0, due.length - 1), 1)
      trace.record(`next is ${incident}`)
      await Promise.all([incidents[incident](cluster), forgetSomebody(cluster)])
      customers.checkDisks(cluster)
    }
  }

  async function replace(old: Cluster, next: Cluster, backup: Backup, { regroups }): Promise<Cluster> {
    serving = undefined
    old.end()
    if (!regroups) for (const record of [provider, customers]) record.rewind()
    // The key copy is newer than the backup.
    const keys = old.names.map(name => exportKeys(world.diskOf(name).keys))
    await next.restore({ ...backup, keys }, { regroups })
    await next.start()
    await next.call(node => node.resume())
    serving = next
    return next
  }

  async function restore(old: Cluster): Promise<Cluster> {
    const backup = await old.backup()
    trace.record('the history from here on will be lost')
    await Promise.all([forgetSomebody(old), pause(clock, dice.between(0, 4000))])
    return await replace(old, nextCluster('restored', old.layout), backup, { regroups: false })
  }

  async function regroup(old: Cluster): Promise<Cluster> {
    await stopWrites(old)
    return await replace(old, nextCluster('regrouped'), await old.backup(), { regroups: true })
  }

  let cluster = nextCluster('first')
  await cluster.start()
  serving = cluster
  await customers.place(standingOrder, 86_400_000)
  while (!provider.hasAnswered(standingOrder, 'quote')) await pause(clock, 100)
  const load = repeat(
    run,
    () => stage.hasLoad,
    () => pause(clock, 600).then(() => serving && shop()),
  )
  for (const move of dice.chance(0.5) ? [restore, regroup] : [regroup, restore]) {
    await operate(cluster)
    cluster = await move(cluster)
  }
  await operate(cluster)

  trace.record('the load ends, and the provider is repaired')
  stage.hasLoad = false
  stage.isHealed = true
  await load
  await Promise.all([...shopping, customers.send(standingOrder, 'Cancelled')])
  await converge(run, () => customers.findUnfinished(cluster), convergenceMsMax)
  trace.record('all runs are removed, and another customer is forgotten')
  customers.asked.add(standingOrder)
  await converge(run, () => customers.findUnfinished(cluster), convergenceMsMax)
  await customers.checkBooks(cluster, provider)
}
