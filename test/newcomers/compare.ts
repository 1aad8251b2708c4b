// Runs an application's workload on a test cluster, and lists where its results differ from those of the plain log.
import { inspect, isDeepStrictEqual } from 'node:util'
import type { GlynNode } from '../../src/index.ts'
import { createTestCluster, type TestNodeName } from '../../src/testing/index.ts'
import { createDice } from '../../src/testing/simulator/world/seeded-random.ts'
import type { Application, Call, Step } from './application.ts'
import { essenceOf, keyOf, type Observed, runPlainLog } from './plain-log.ts'

export interface Difference {
  readonly part: keyof Observed
  /** The number of the call, the aggregate, or the query. */
  readonly key: string
  readonly node: TestNodeName
  readonly found: string
  readonly wanted: string
}

const names = ['a', 'b', 'c'] as const
/** `PARTITIONS=32` runs with the default of a real cluster. */
const partitions = Number(process.env['PARTITIONS'] ?? 8)
const roundCount = 2
const attemptsMax = 5

export async function startComparison(application: Application, nodes: 1 | 3, seed: number) {
  const { aggregates, queries, processes } = application
  const cluster = await createTestCluster({ nodes, partitions, seed, aggregates, queries, processes })
  const [workload, faults] = ['workload', 'faults'].map(purpose => createDice(seed).apart(purpose))
  const running = new Set(names.slice(0, nodes))
  const nodeOf = (name: TestNodeName): GlynNode => cluster.nodes[names.indexOf(name)]
  const steps: Step[] = []
  const outcomes: unknown[] = []
  let round = 0

  /** Sends a call to any running node, and retries it under the same id, as a client does. */
  async function send({ aggregate, command, metadata }: Call, meanwhile?: () => Promise<void>) {
    for (let attempt = 1; ; attempt += 1) {
      const options = { metadata, commandId: `call-${outcomes.length}`, retry: attempt > 1 }
      const [result] = await Promise.all([
        nodeOf(faults.pick([...running]))
          .execute(aggregate.type, aggregate.id, command, options)
          .catch(error => ({ type: 'error', error })),
        attempt === 1 && meanwhile?.(),
      ])
      if (result.type === 'accepted') return { accepted: result.events.map(essenceOf) }
      if (result.type === 'rejected') return { rejected: result.code }
      if (result.error.code === 'AGGREGATE_FAILED') return { threw: true }
      if (!result.error.retryable || attempt === attemptsMax) throw result.error
    }
  }

  /** Runs one round. The fault happens while one of its calls is in flight. */
  async function runRound(fault?: () => Promise<void>): Promise<void> {
    const ofRound = [...application.round(workload, round++)]
    const interrupted = faults.pick(ofRound.filter(step => 'command' in step))
    for (const step of ofRound) {
      steps.push(step)
      if ('waitMinutes' in step) await cluster.advance(`${step.waitMinutes}m`)
      else outcomes.push(await send(step, step === interrupted ? fault : undefined))
    }
  }

  async function kill(name: TestNodeName): Promise<void> {
    await cluster.sleep(`${faults.integer(1, 4)}ms`)
    cluster.kill(name)
    running.delete(name)
  }

  async function restart(name: TestNodeName): Promise<void> {
    await cluster.restart(name)
    running.add(name)
  }

  /** Returns the events of all aggregates, including those that only a process manager has addressed. */
  async function readHistory(node: GlynNode) {
    const events = []
    for await (const event of node.subscribe({ from: 'start', until: 'now' })) events.push(event)
    return Map.groupBy(events, ({ aggregate }) => keyOf(aggregate))
  }

  async function differences(): Promise<Difference[]> {
    await cluster.settle()
    const all = []
    for (const name of running) {
      const node = nodeOf(name)
      const history = await readHistory(node)
      const found = { outcomes, events: {}, states: {}, readModels: {} }
      for (const [key, events] of history) {
        const { type, id } = events[0].aggregate
        found.events[key] = events.map(essenceOf)
        found.states[key] = (await node.loadAggregate(type, id)).state
      }
      for (const query of queries) found.readModels[query.name] = await node.query(query.name, 'all')
      const timeOf = (key: string, sequence: number) => history.get(key)?.[sequence - 1]?.time ?? 'never'
      all.push(...compare(found, runPlainLog(application, steps, timeOf), name))
    }
    return all
  }

  return {
    cluster,
    runRound,
    differences,
    async live() {
      for (let count = 0; count < roundCount; count += 1) await runRound()
      return await differences()
    },
    /** Rebuilds the read models. A restart then makes each node replay its aggregates. */
    async rebuilt() {
      for (const name of running) for (const query of queries) await nodeOf(name).queries.rebuild(query.name)
      const ofRebuild = await differences()
      for (const name of [...running]) await restart(name)
      return [...ofRebuild, ...(await differences())]
    },
    /** Kills a node in each round. A single node restarts at once, and one of three only after the round. */
    async afterFailover() {
      const all = []
      for (let count = 0; count < roundCount; count += 1) {
        const victim = names[count % nodes]
        await runRound(async () => {
          await kill(victim)
          if (nodes === 1) await restart(victim)
        })
        // A restart rebuilds the read models of a test cluster, which would hide what the survivors got wrong.
        all.push(...(await differences()))
        if (nodes === 3) await restart(victim)
      }
      return all
    },
    /** Cuts one of three nodes off for a round. The others take over, and it catches up afterwards. */
    async afterIsolation() {
      await runRound(async () => {
        await cluster.sleep(`${faults.integer(1, 4)}ms`)
        cluster.cut('c')
        running.delete('c')
      })
      await cluster.sleep('5s')
      cluster.heal()
      running.add('c')
      return await differences()
    },
    [Symbol.asyncDispose]: () => cluster.close(),
  }
}

const show = (value: unknown): string =>
  inspect(value, { depth: null, breakLength: Number.POSITIVE_INFINITY })

function* compare(found: Observed, wanted: Observed, node: TestNodeName): Generator<Difference> {
  for (const part of ['outcomes', 'events', 'states', 'readModels'] as const)
    for (const key of Object.keys({ ...found[part], ...wanted[part] }))
      if (!isDeepStrictEqual(found[part][key], wanted[part][key]))
        yield { part, key, node, found: show(found[part][key]), wanted: show(wanted[part][key]) }
}
