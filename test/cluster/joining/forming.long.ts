// Empty nodes form one cluster: the rule against everything that may happen between them, at random, from seeds.
import t from 'tap'
import {
  type FormingStep,
  type FormingView,
  nextFormingStep,
  noPromise,
  type PromiseRecord,
  type WaitingNode,
} from '../../../src/cluster/joining/forming.ts'
import { createGatherings } from '../../../src/cluster/joining/gathering.ts'
import { type ErrorCode, GlynError } from '../../../src/core/errors.ts'
import type { Mesh } from '../../../src/mesh/mesh.ts'
import type { Rpc } from '../../../src/mesh/rpc.ts'
import { createDice, type Dice } from '../../../src/testing/simulator/world/seeded-random.ts'

type Rule = (view: FormingView) => FormingStep

interface Machine {
  readonly peerId: string
  /** On disk. */
  durable: { readonly record: PromiseRecord; readonly cluster: string | null }
  /** What a crash takes. `writing` becomes durable later, or never. */
  record: PromiseRecord
  reports: Map<string, WaitingNode>
  writing: Machine['durable'] | null
}

/**
 * Nodes that hear each other late, twice, out of order or never, crash at any moment, and see any others as connected. Returns the
 * clusters that came to be, and whether all belong to one when nothing fails any more.
 */
function play(dice: Dice, { nodes, expect, rule }: { nodes: number; expect: number; rule: Rule }) {
  const machines = Array.from({ length: nodes }, (_, place): Machine => {
    const durable = { record: noPromise, cluster: null }
    return { peerId: `node-${place + 1}`, durable, record: noPromise, reports: new Map(), writing: null }
  })
  const underWay: { readonly to: Machine; readonly report: WaitingNode }[] = []
  const clusters = new Set<string>()
  let isCalm = false

  const othersOf = (machine: Machine): FormingView['others'] =>
    [...machine.reports.values()].map(report => ({ ...report, isConnected: isCalm || dice.chance(0.8) }))

  function tell(machine: Machine): void {
    if (machine.durable.cluster !== null) return
    const { peerId, record } = machine
    const present = 1 + othersOf(machine).filter(({ isConnected }) => isConnected).length
    for (const to of machines)
      if (to !== machine) underWay.push({ to, report: { peerId, expect, present, record } })
  }

  function hear({ to, report }: (typeof underWay)[number]): void {
    const known = to.reports.get(report.peerId)
    if (known === undefined || known.record.version <= report.record.version)
      to.reports.set(report.peerId, report)
  }

  function act(machine: Machine): void {
    if (machine.writing !== null || machine.durable.cluster !== null) return
    const { peerId, record } = machine
    const met = machines.find(({ durable }) => durable.cluster !== null && (isCalm || dice.chance(0.3)))
    const step = rule({
      self: { peerId, expect, record },
      others: othersOf(machine),
      hasMetCluster: met !== undefined,
    })
    if (step.type === 'write') machine.writing = { ...machine.durable, record: step.record }
    else if (step.type === 'form') machine.writing = { ...machine.durable, cluster: `cluster of ${peerId}` }
    else if (met !== undefined && (record.promise === null || record.promise.to === founderOf(met)))
      machine.writing = { ...machine.durable, cluster: met.durable.cluster }
  }
  const founderOf = ({ durable }: Machine): string => (durable.cluster ?? '').replace('cluster of ', '')

  function finishWrite(machine: Machine): void {
    if (machine.writing === null) return
    machine.durable = machine.writing
    machine.record = machine.durable.record
    machine.writing = null
    if (machine.durable.cluster !== null) clusters.add(machine.durable.cluster)
  }

  function crash(machine: Machine): void {
    if (dice.chance(0.5)) finishWrite(machine)
    Object.assign(machine, { writing: null, record: machine.durable.record, reports: new Map() })
  }

  for (let event = 0; event < 400; event += 1) {
    const machine = dice.pick(machines)
    const chance = dice.random()
    if (chance < 0.2) tell(machine)
    else if (chance < 0.6 && underWay.length > 0) {
      const place = dice.integer(0, underWay.length - 1)
      const one = underWay[place]
      if (one !== undefined) hear(one)
      if (dice.chance(0.9)) underWay.splice(place, 1)
    } else if (chance < 0.8) act(machine)
    else if (chance < 0.96) finishWrite(machine)
    else crash(machine)
  }
  isCalm = true
  for (let round = 0; round < 12 * nodes; round += 1) {
    for (const machine of machines) {
      tell(machine)
      for (const one of underWay.splice(0)) hear(one)
      act(machine)
      finishWrite(machine)
    }
  }
  return { clusters, isWhole: machines.every(({ durable }) => durable.cluster !== null) }
}

const worldOf = (seed: number) => {
  const dice = createDice(seed)
  const nodes = dice.integer(2, 7)
  return { dice, nodes, expect: dice.integer(Math.floor(nodes / 2) + 1, nodes) }
}

t.test('whatever happens, one cluster comes of one manifest, and every node comes to it', async t => {
  for (let seed = 1; seed <= 4000; seed += 1) {
    const { dice, nodes, expect } = worldOf(seed)
    const { clusters, isWhole } = play(dice, { nodes, expect, rule: nextFormingStep })
    if (clusters.size !== 1 || !isWhole)
      t.fail(
        `seed ${seed}, ${expect} of ${nodes}: ${[...clusters].join(', ') || 'no cluster'}, whole: ${isWhole}`,
      )
  }
})

t.test('rules that are a little wrong make two clusters', async t => {
  const wrong: Readonly<Record<string, Rule>> = {
    'a candidate counts promises to an earlier candidacy': view => {
      const { promise } = view.self.record
      if (promise?.to !== view.self.peerId) return nextFormingStep(view)
      const renew = ({ record, ...other }: FormingView['others'][number]) =>
        record.promise?.to === promise.to
          ? { ...other, record: { ...record, promise } }
          : { ...other, record }
      return nextFormingStep({ ...view, others: view.others.map(renew) })
    },
    'a follower moves on when it meets a better candidate': view => {
      const { self } = view
      const isBetter = view.others.some(
        ({ peerId, record }) => record.promise?.to === peerId && peerId < (self.record.promise?.to ?? ''),
      )
      if (!isBetter || self.record.promise?.to === self.peerId) return nextFormingStep(view)
      return { type: 'write', record: { version: self.record.version + 1, promise: null } }
    },
    'a candidate is content with a majority': view => {
      const expect = Math.floor(view.self.expect / 2) + 1
      const others = view.others.map(other => ({ ...other, expect }))
      return nextFormingStep({ ...view, self: { ...view.self, expect }, others })
    },
  }
  for (const [name, rule] of Object.entries(wrong)) {
    let found = 0
    for (let seed = 1; seed <= 20_000 && found === 0; seed += 1) {
      const world = worldOf(seed)
      if (play(world.dice, { ...world, rule }).clusters.size > 1) found = seed
    }
    t.ok(found > 0, `${name}: seed ${found}`)
  }
})

t.test('nobody forms a cluster beside a node that has not said yet whether it has one', async t => {
  let code: ErrorCode = 'TIMEOUT'
  const mesh: Partial<Mesh> = {
    peerId: 'new',
    connectedPeers: () => ['busy'],
    isConnected: () => true,
    setMembers: () => {},
  }
  const rpc: Partial<Rpc> = {
    serve: () => {},
    async request() {
      throw new GlynError(code, 'no cluster')
    },
  }
  const node = {
    peerId: 'new',
    storageId: 's',
    name: 'new',
    role: 'full',
    state: 'active',
    addresses: [],
  } as const
  const gathering = createGatherings({
    mesh: mesh as Mesh,
    rpc: rpc as Rpc,
    self: () => node,
    settings: () => undefined,
  }).begin(
    { expect: 1, record: noPromise, write: async () => {} },
    { topic: 'test', scope: 'default' },
    () => {},
  )
  const look = async () =>
    (await gathering.poll({ peers: () => ['busy'], hasTriedAll: () => true })).isFounder
  const silences = ['TIMEOUT', 'OVERLOADED', 'OUTCOME_UNKNOWN', 'PEER_UNREACHABLE', 'SHUTTING_DOWN'] as const
  for (code of silences) t.equal(await look(), false, code)
  code = 'UNAVAILABLE'
  t.equal(await look(), true, 'it has none')
})
