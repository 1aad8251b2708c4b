// The world `forgetting`. The guests of a theatre and the members of its club are forgotten, while accounts are deleted,
// releases are rolled out, nodes crash or stay away, read models are rebuilt and the cluster is regrouped. `guarantees.ts`
// and `club-model.ts` have its checks.

import type { Clock } from '../../../src/core/clock.ts'
import type { Feed } from '../../../src/pubsub/feed.ts'
import { createDice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { createSimulatedReadModels } from '../../../src/testing/simulator/world/simulated-read-models.ts'
import { pause } from '../../../src/time/waiting.ts'
import { type Cluster, createCluster, type Run } from '../regrouping/cluster.ts'
import { converge, repeat, runSeed } from '../regrouping/run-seed.ts'
import type { InternalOptions } from '../scenarios/simulate.ts'
import { nameOf, type Outside, regularPrefix } from './application.ts'
import { applicationWith } from './club.ts'
import { createClubClients } from './club-clients.ts'
import { createClubModel } from './club-model.ts'
import { type Booking, createGuarantees } from './guarantees.ts'

const regroupings = 1
const roundsPerCluster = 4
/** In this round of each cluster, a node stays down during the erasures. */
const absenceRound = 1
const convergenceMsMax = 120_000
/** The database removes a node that is silent for three seconds, so `forget` succeeds without it. */
const removedBeats = 12

export const forgettingWorld = (seed: number): InternalOptions => ({
  seed,
  nodes: createDice(seed).apart('world').pick([1, 3, 3]),
  clients: 2,
})

export function simulateForgetting(options: InternalOptions) {
  const counts = {
    accepted: 0,
    committed: 0,
    forgotten: 0,
    duringBuilds: 0,
    duringRollouts: 0,
    duringAbsences: 0,
    erasedCalls: 0,
    unknownCalls: 0,
    deleted: 0,
    keptAmounts: 0,
    reusedAddresses: 0,
    blockedRebuilds: 0,
  }
  return runSeed(options, 'forgetting', counts, run => tellStory(run, options, counts))
}

async function tellStory(run: Run, { nodes, clients, engine = 'raft' }: InternalOptions, counts) {
  const { world, dice, trace } = run
  const { clock } = world
  /** It is undefined while one cluster replaces another. */
  let serving: Cluster | undefined
  const stage = { hasLoad: true, isHealed: false, ledgerBrokenUntilMs: 0, guests: 0, seats: 0 }
  const guarantees = createGuarantees(run, counts)
  const model = createClubModel(run, guarantees, counts)
  const club = createClubClients(run, model, call)
  /** The release of each node that has been restarted for one. The others have the first. */
  const releases = new Map<string, number>()
  const releaseOf = (node: string): number => releases.get(node) ?? 0
  /** The people whose erasure has been asked for, and is not confirmed. */
  const leaving = new Set<string>()

  function outsideOf(node: string): Outside {
    // The clock of a killed node stops, so its work never ends.
    const take = (ms: number) => pause(world.machines.get(node).process.clock, ms)
    return {
      isLedgerBroken: () => clock.now() < stage.ledgerBrokenUntilMs,
      async charge(event) {
        guarantees.calling(event)
        await take(dice.pick([0, 20, 200, 200, 2000]))
        if (!stage.isHealed && dice.chance(0.15)) throw new Error(`${event.data.name} could not be charged`)
      },
      beginReview: review => model.reviewing(review),
      async review() {
        await take(dice.pick([0, 200, 2000]))
      },
      handling: guarantees.watchQueries(node),
    }
  }

  /** A build of this short history would otherwise end before an erasure could interrupt it. */
  function slowDownBuilds(feed: Feed, own: Clock): void {
    const { read } = feed
    feed.read = async (partition, range, options) => {
      if (range.afterIndex === 0) await pause(own, dice.between(1, 300))
      return await read(partition, range, options)
    }
  }

  function nextCluster(number: number): Cluster {
    const layout = { grouped: dice.pick([undefined, 'theatre', true]), partitions: dice.pick([1, 2, 3]) }
    trace.record(`cluster ${number} has ${JSON.stringify(layout)}`)
    const disks = new Map<string, ReturnType<typeof createSimulatedReadModels>>()
    const cluster = createCluster(run, {
      name: `cluster${number}`,
      layout,
      nodes,
      engine,
      tuning: { dueRebuilds: { includesInline: true } },
      removedBeats,
      onReturn: node => guarantees.checkAnswers(cluster, node),
      applicationOn: node => applicationWith(layout, outsideOf(node), releaseOf(node)),
      portsOf(node, { onStarted, clock: own }) {
        const disk = disks.get(node) ?? createSimulatedReadModels(dice.apart(node))
        disks.set(node, disk)
        disk.crash()
        return {
          readModels: { directory: `/${node}`, connect: disk.connect, remove: disk.remove },
          onStarted(internals) {
            onStarted(internals)
            slowDownBuilds(internals.parts.feed, own)
          },
        }
      },
    })
    return cluster
  }

  /** Repeats the call until it succeeds, also in the next cluster. */
  async function call<Result>(action: (node) => Promise<Result>): Promise<Result> {
    for (; ; await pause(clock, dice.between(50, 500))) {
      const answer = await serving?.attempt(action)
      if (answer !== undefined) return answer.result
    }
  }

  async function book(): Promise<void> {
    if (dice.chance(0.5)) stage.guests += 1
    stage.seats += 1
    const guest = dice.chance(0.15) ? `${regularPrefix}${dice.integer(1, 2)}` : `guest${stage.guests}`
    const booking: Booking = {
      show: `t${dice.integer(0, 3)}/show${dice.integer(0, 1)}`,
      seat: `seat${stage.seats}`,
      guest,
      cents: dice.integer(1, 9000),
      remindMs: dice.pick([300, 3000, 20_000]),
    }
    const { show, ...data } = booking
    const command = { type: 'Book', data: { ...data, name: nameOf(guest) } }
    const outcome = await call(node =>
      node.execute('show', show, command, { commandId: booking.seat }).catch(error => {
        if (error.code === 'SUBJECT_FORGOTTEN' && guarantees.isAsked(guest)) return undefined
        throw error
      }),
    )
    if (outcome !== undefined) guarantees.booked(booking, outcome)
  }

  /** Makes one attempt. The erasure continues when it times out, also across a regrouping. */
  async function forget(
    cluster: Cluster,
    person: string,
    timeoutMs = dice.pick([500, 3000, 10_000]),
  ): Promise<void> {
    await model.beforeForgetting(cluster, person)
    await guarantees.beforeForgetting(cluster, person)
    leaving.add(person)
    const report = (await cluster.attempt(node => node.forget(person, { timeoutMs })))?.result
    trace.record(`forgetting ${person} is ${report?.complete ? 'complete' : 'unfinished'}`)
    if (report?.complete !== true) return
    leaving.delete(person)
    if (cluster.running().length < nodes) counts.duringAbsences += 1
    await guarantees.forgotten(cluster, person)
  }

  /** Restarts the node with the oldest release. The rollout then rests until the next step. */
  function rollOut(cluster: Cluster): void {
    const [node] = cluster.running().toSorted((a, b) => releaseOf(a) - releaseOf(b))
    if (node === undefined) return
    releases.set(node, releaseOf(node) + 1)
    trace.record(`${node} gets release ${releaseOf(node)}`)
    cluster.takeDown(node, dice.between(10, 300))
  }

  async function deleteTrial(cluster: Cluster): Promise<void> {
    const trials = model.accounts.filter(({ plan, deletion }) => plan === 'trial' && deletion !== 'done')
    const trial = trials.findLast(({ payments }) => payments.length > 0) ?? trials[0]
    if (trial !== undefined) await club.deleteAccount(cluster, trial)
  }

  /** Prefers recent accounts, whose reviews are unfinished. */
  function pickAccount(): string | undefined {
    const left = model.accounts.filter(({ id, plan }) => plan !== 'founder' && !guarantees.isAsked(id))
    return left.length === 0 ? undefined : dice.pick(left.slice(-4)).id
  }

  async function operate(cluster: Cluster, round: number): Promise<void> {
    if (dice.chance(0.4)) rollOut(cluster)
    await pause(clock, dice.between(0, 1500))
    if (dice.chance(0.5)) await deleteTrial(cluster)
    if (dice.chance(0.4)) {
      stage.ledgerBrokenUntilMs = clock.now() + dice.between(200, 2500)
      await pause(clock, dice.between(0, 1500))
    }
    const isAway = round === absenceRound && cluster.running().length > 1
    if (isAway) cluster.takeDown(dice.pick(cluster.running()), dice.between(7000, 9000))
    else if (dice.chance(0.5)) clock.after(dice.between(0, dice.pick([100, 3000])), cluster.crash)
    if (dice.chance(0.4) && (await cluster.attempt(node => node.queries.rebuild('names')))) {
      counts.duringBuilds += 1
      await pause(clock, dice.between(0, 100))
    }
    const people = new Set([dice.chance(0.3) ? [...leaving][0] : guarantees.pickGuest(), pickAccount()])
    people.delete(undefined)
    await Promise.all([...people].map(person => forget(cluster, person, isAway ? 10_000 : undefined)))
    if (new Set(cluster.names.map(releaseOf)).size > 1) counts.duringRollouts += 1
    await club.expectSignUp()
  }

  async function inspect(): Promise<void> {
    const cluster = serving
    if (cluster === undefined) return
    const node = dice.pick(cluster.names)
    await Promise.all([guarantees.checkAnswers(cluster, node), club.inspect(cluster, node)])
  }

  /** Accepts the loss of the deleted payments, where that keeps a patron from being forgotten. */
  async function rebuildBlocked(cluster: Cluster): Promise<void> {
    for (const node of cluster.running()) {
      await club.inspect(cluster, node)
      const statuses = await cluster.call(one => one.queries.list(), node)
      const { dueRebuild, building } = statuses.find(({ name }) => name === 'revenue')
      if (dueRebuild?.obstacle === undefined || building !== null) continue
      trace.record(`the operator rebuilds revenue on ${node}`)
      counts.blockedRebuilds += 1
      model.rebuilt(node)
      await cluster.call(one => one.queries.rebuild('revenue'), node)
    }
  }

  async function regroup(old: Cluster, number: number): Promise<Cluster> {
    await old.call(node => node.stopWrites({ waitMs: dice.pick([0, 3000]), timeoutMs: 10_000 }))
    const backup = await old.backup()
    serving = undefined
    guarantees.checkDisks(old)
    old.end()
    model.regrouped()
    const next = nextCluster(number)
    await next.restore(backup, { regroups: true })
    await next.start()
    await guarantees.checkUnreadable(next)
    await next.call(node => node.resume())
    serving = next
    return next
  }

  let cluster = nextCluster(0)
  await cluster.start()
  serving = cluster
  await club.found()
  const load = [
    ...Array.from({ length: clients }, () => () => book().then(() => pause(clock, 600))),
    ...Array.from({ length: clients }, () => club.act),
    () => inspect().then(() => pause(clock, 600)),
  ].map(action => repeat(run, () => stage.hasLoad, action))
  for (let number = 0; number <= regroupings; number += 1) {
    if (number > 0) cluster = await regroup(cluster, number)
    for (let round = 0; round < roundsPerCluster; round += 1) await operate(cluster, round)
  }

  trace.record('the load ends, and the provider is repaired')
  stage.hasLoad = false
  await Promise.all(load)
  stage.isHealed = true
  await converge(
    run,
    async () => {
      for (const account of model.accounts)
        if (account.deletion === 'asked') await club.deleteAccount(cluster, account)
      await rebuildBlocked(cluster)
      await Promise.all([...leaving].map(person => forget(cluster, person)))
      await guarantees.dropUnknownCalls(cluster)
      const undeleted = model.accounts.find(({ deletion }) => deletion === 'asked')
      return (
        (await model.findUnfinished(cluster)) ??
        (undeleted && `5: ${undeleted.id} is never deleted`) ??
        (leaving.size > 0
          ? `5: ${[...leaving]} is never forgotten`
          : await guarantees.findUnfinished(cluster))
      )
    },
    convergenceMsMax,
  )
  trace.record('the address of a deleted account is used again, and no erasure follows')
  await club.reuseDeletedAddress(cluster)
  await pause(clock, 3000)
  await converge(run, () => model.findUnfinished(cluster), convergenceMsMax)
  await guarantees.checkEffects(cluster)
  await model.checkEffects(cluster)
}
