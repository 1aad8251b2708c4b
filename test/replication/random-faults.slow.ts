// Clients send commands through all nodes while links fail and nodes crash and restart. Then every command is accounted for.
import t, { type Test } from 'tap'
import type { Accepted } from '../../src/core/aggregate/outcome.ts'
import { isGlynError } from '../../src/core/errors.ts'
import { partitionOf } from '../../src/core/partitions/partition-of.ts'
import { counter } from '../support/counter.ts'
import {
  add,
  entriesOf,
  healAll,
  leaderOf,
  logsAgree,
  type Member,
  membersOf,
  required,
  startCluster,
  startMember,
} from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const seeds = process.env['SEED'] === undefined ? [1, 2] : [Number(process.env['SEED'])]
const partitions = 3
const faultsMs = 16_000
const faultsMsMax = 240_000
const counters = ['a', 'b', 'c', 'd', 'e', 'f']

interface Asked {
  readonly id: string
  readonly commandId: string
  readonly by: number
  outcome: Accepted | 'unknown' | undefined
}

for (const seed of seeds) {
  t.test(`nothing acknowledged is lost and nothing counts twice (seed ${seed})`, t =>
    onVirtualTime(
      t,
      async world => {
        const { random } = world
        await startCluster(world, 3, { partitions })
        const asked: Asked[] = []
        const failures: unknown[] = []
        let isOver = false

        async function client(name: number): Promise<void> {
          for (let n = 0; !isOver; n += 1) {
            const node = membersOf(world)[Math.floor(random() * membersOf(world).length)]
            if (node === undefined) continue
            const id = required(counters[Math.floor(random() * counters.length)])
            const one: Asked = {
              id,
              commandId: `${name}-${n}`,
              by: 1 + Math.floor(random() * 9),
              outcome: undefined,
            }
            asked.push(one)
            await askUntilKnown(one, node)
            await world.advance(100)
          }
        }

        /** Tries twice, the second time possibly through another node. */
        async function askUntilKnown(one: Asked, first: Member): Promise<void> {
          for (let attempt = 0; attempt < 2; attempt += 1) {
            const node = attempt === 0 ? first : required(membersOf(world)[attempt % membersOf(world).length])
            try {
              const timeoutMs = Math.round(160 + random() * 2800)
              // A call on a node that is killed never settles.
              const outcome = await Promise.race([
                node.execute(counter, one.id, add(one.by), { commandId: one.commandId, timeoutMs }),
                world.advance(timeoutMs + 1000).then(() => undefined),
              ])
              if (outcome === undefined) {
                one.outcome = 'unknown'
                if (world.nodes().includes(node)) failures.push(`${one.commandId} missed its deadline`)
                continue
              }
              if (outcome.type === 'accepted') one.outcome = outcome
              return
            } catch (error) {
              one.outcome = 'unknown'
              if (!isGlynError(error) || !error.retryable) failures.push(error)
            }
          }
        }

        const clients = Array.from({ length: 6 }, (_, name) => client(name))
        const acknowledged = (): number => asked.filter(({ outcome }) => typeof outcome === 'object').length
        await breakThings(world, random, () => acknowledged() > 100)
        isOver = true
        await Promise.all(clients)
        healAll(world)

        // Without a leader, the logs can agree on less than what was acknowledged.
        for (const partition of [0, 1, 2, 3]) {
          await world.until(
            () => leaderOf(world, partition) !== undefined && logsAgree(world, partition),
            `partition ${partition} is led, and its logs agree`,
          )
        }
        t.same(failures, [])
        for (const node of membersOf(world))
          t.equal(node.parts.failure(), undefined, `${node.peerId} broke no invariant`)
        checkCounts(t, world, asked)
        for (const id of counters) await checkReads(t, world, id)
        t.ok(acknowledged() > 100, `${acknowledged()} of ${asked.length} commands were acknowledged`)
        // One retry resolves an unknown outcome.
        for (const one of asked.filter(({ outcome }) => outcome === 'unknown').slice(0, 20)) {
          const again = await required(membersOf(world)[0]).execute(counter, one.id, add(one.by), {
            commandId: one.commandId,
          })
          t.equal(again.type, 'accepted')
        }
      },
      { seed },
    ),
  )
}

/** Injects faults for `faultsMs`, and longer if the clients have achieved too little. */
async function breakThings(world: World, random: () => number, isEnough: () => boolean): Promise<void> {
  const { network } = world
  const pick = (): Member => required(membersOf(world)[Math.floor(random() * membersOf(world).length)])
  const startedAt = world.clock.now()
  const isOver = (): boolean => {
    const elapsedMs = world.clock.now() - startedAt
    return elapsedMs > (isEnough() ? faultsMs : faultsMsMax)
  }
  while (!isOver()) {
    const [a, b] = [pick(), pick()]
    const others = membersOf(world).filter(node => node !== a)
    switch (Math.floor(random() * 6)) {
      case 0:
        for (const { peerId } of others) network.cut(a.peerId, peerId)
        break
      case 1:
        if (a !== b) network.mute(a.peerId, b.peerId)
        break
      case 2:
        for (const { peerId } of others) network.mute(peerId, a.peerId)
        break
      case 3: {
        world.kill(a.peerId)
        await world.advance(400 + random() * 2000)
        healAll(world)
        for (const { peerId } of others) network.heal(a.peerId, peerId)
        await startMember(world, a.peerId)
        break
      }
      case 4:
        network.setFate(() => (random() < 0.05 ? 'lost' : Math.floor(random() * 15)))
        break
      default:
        network.setFate(() => 1)
        healAll(world)
    }
    await world.advance(400 + random() * 1600)
    if (random() < 0.5) healAll(world)
  }
  network.setFate(() => 1)
}

function checkCounts(t: Test, world: World, asked: readonly Asked[]): void {
  const byId = new Map<string, Asked>(asked.map(one => [one.commandId, one]))
  for (const node of membersOf(world)) {
    const seen = new Map<string, number>()
    for (const id of counters) {
      const partition = partitionOf({ type: 'counter', id }, partitions)
      const rows = node.store.readAggregate(
        { type: 'counter', id },
        { partition, fromSequence: 1, throughIndex: entriesOf(node, partition).length, limit: 1e6 },
      )
      rows.forEach((row, index) => {
        if (row.sequence !== index + 1)
          t.fail(`${node.peerId}: ${id} has sequence ${row.sequence} at ${index + 1}`)
        seen.set(row.commandId, (seen.get(row.commandId) ?? 0) + 1)
        const one = byId.get(row.commandId)
        if (one === undefined || one.id !== id) {
          t.fail(`${row.commandId} in ${id} was never asked`)
          return
        }
        const { by } = JSON.parse(row.data) as { by: number }
        if (by !== one.by) t.fail(`${row.commandId} added ${by}, not ${one.by}`)
        const { outcome } = one
        if (typeof outcome !== 'object') return
        const event = outcome.events[0]
        if (event?.sequence !== row.sequence || event.position.index !== row.index) {
          t.fail(`${row.commandId} was acknowledged at ${event?.sequence}, and rests at ${row.sequence}`)
        }
      })
    }
    for (const one of asked) {
      const times = seen.get(one.commandId) ?? 0
      if (typeof one.outcome === 'object' && times !== 1)
        t.fail(`${node.peerId}: ${one.commandId}, acknowledged, is there ${times} times`)
      if (times > 1) t.fail(`${node.peerId}: ${one.commandId} is there ${times} times`)
    }
    t.pass(`${node.peerId}: ${asked.length} commands counted`)
  }
}

/**
 * Checks that every read includes what was committed before it. Reads only match the store eventually, because the last
 * attempt of an abandoned command may still be in flight.
 */
async function checkReads(t: Test, world: World, id: string): Promise<void> {
  const partition = partitionOf({ type: 'counter', id }, partitions)
  const first = required(membersOf(world)[0])
  const stored = (throughIndex: number): number =>
    first.store
      .readAggregate({ type: 'counter', id }, { partition, fromSequence: 1, throughIndex, limit: 1e6 })
      .reduce((sum, row) => sum + (JSON.parse(row.data) as { by: number }).by, 0)
  for (const node of membersOf(world)) {
    let read = Number.NaN
    await world.until(
      async () => {
        const committed = stored(entriesOf(first, partition).length)
        ;({ total: read } = (await node.loadAggregate(counter, id)).state as { total: number })
        if (read < committed) t.fail(`${id} on ${node.peerId} is ${read}, and ${committed} were committed`)
        return read === stored(Number.MAX_SAFE_INTEGER)
      },
      () => `${id} on ${node.peerId} is ${read}, as it is stored: ${stored(Number.MAX_SAFE_INTEGER)}`,
    )
  }
}
