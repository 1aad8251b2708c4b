// The checks and the operator of the world `owners`. The simulator's own checks cover the order of events and timers.
import { aggregateName, aggregateNameOfRow } from '../../src/core/aggregate/aggregate-name.ts'
import { eventIdOf } from '../../src/core/events/record.ts'
import { changeParked, parkedType, parseParkedListId } from '../../src/readers/dead-letters/parked-events.ts'
import { doneType, runsOf } from '../../src/readers/reactions/backlogs/done-records.ts'
import { checkpointType } from '../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import type { Checks } from '../../src/testing/simulator/checks/simulation-checks.ts'
import type { SimulationRun } from '../../src/testing/simulator/simulation-run.ts'
import type { SimulatedCluster } from '../../src/testing/simulator/world/simulated-cluster.ts'

const backlogLimits = {
  windowRows: 24,
  shareRows: { instance: 3, tenant: 4 },
  queuedInputs: 4,
  unmarkedRows: { handled: 3, repeatable: 5 },
  markRecords: 4,
  nodeTailRows: 100_000,
}
const keys = { process: 'process/work/in', handler: 'handler/carrier', activity: 'handler/biller' }
/** It covers the longest backoff, and the minute for which instances wait for a partition. */
const finishMs = 150_000

export function createOwnerScenario({ code, instanceOf, dice }) {
  /** The calls of the handler outlast a restore. */
  const called = new Set<string>()
  let run: SimulationRun
  let checks: Checks
  let cluster: SimulatedCluster
  /** By reaction, the wanted rows that are not finished, by event id. */
  let unfinished: Map<string, Map<string, object>>
  /** By reaction and partition. */
  let lists: Map<string, object[]>
  const counts = { marks: 0, stuckEvents: 0 }

  const stateOf = (id: string) => checks.oracle.aggregate({ type: 'glyn.process.work', id })?.states.at(-1)
  const ownerOf = row => instanceOf({ aggregate: { type: row.aggregateType, id: row.aggregateId } })

  function checkCovered(record, reaction: string, what: string, covers: (index: number) => boolean): void {
    if (run.isRestored(record)) return
    const list = lists.get(`${reaction} ${record.partition}`) ?? []
    for (const [id, row] of unfinished.get(reaction) ?? []) {
      if (row.partition !== record.partition || !covers(row.index)) continue
      const isListed = list.some(
        one => aggregateName(one.aggregate) === aggregateNameOfRow(row) && one.sequence <= row.sequence,
      )
      if (!isListed)
        run.violated(`the ${what} of ${reaction} covers ${id}, which is neither finished nor listed`, row)
    }
  }

  function committed(row): void {
    const { aggregateType: type, aggregateId: id, partition } = row
    if (type === 'counter' || type === 'person') {
      const event = eventIdOf(row)
      if (ownerOf(row) !== null) unfinished.get(keys.process).set(event, row)
      if (type === 'person') return
      unfinished.get(keys.activity).set(event, row)
      if (!run.isRestored(row) || !called.has(event)) unfinished.get(keys.handler).set(event, row)
    } else if (type === 'glyn.process.work' || type === 'glyn.process.activity.biller') {
      const reaction = type.endsWith('work') ? keys.process : keys.activity
      const event = JSON.parse(row.data).input?.id
      unfinished.get(reaction).delete(event)
      // A backup is replayed one partition after the other, so a step can precede its event.
      if (run.isRestored(row)) run.time.after(0, () => unfinished.get(reaction).delete(event))
    } else if (type === parkedType) {
      const name = `${parseParkedListId(id).owner} ${partition}`
      lists.set(name, changeParked(lists.get(name) ?? [], JSON.parse(row.data)))
    } else if (type === checkpointType) {
      for (const [reaction, position] of Object.entries(JSON.parse(row.data).positions ?? {}))
        checkCovered(row, reaction, 'position', index => index <= position)
    } else if (type === doneType) {
      const runs = runsOf(JSON.parse(row.data))
      counts.marks += 1
      checkCovered(row, id.split('#')[0], 'mark', index =>
        runs.some(([from, to]) => from <= index && index <= to),
      )
    }
  }

  /** The simulator's own errors may have parked any instance. */
  function findWaitingHealthy(): string | null {
    const isHealthy = (instance: string) => instance !== 'stuck' && stateOf(instance)?.waiting === undefined
    for (const [reaction, rows] of unfinished)
      for (const [id, row] of rows) {
        const mustFinish =
          reaction === keys.process ? isHealthy(ownerOf(row)) : !row.aggregateId.startsWith('broken/')
        if (mustFinish) return `${reaction} has not finished ${id}`
      }
    const waiting = ['busy', 'healthy-1', 'healthy-2', 'healthy-3', 'healthy-4'].find(
      instance => isHealthy(instance) && Object.keys(stateOf(instance)?.timers ?? {}).length > 0,
    )
    return waiting === undefined ? null : `a timer of instance ${waiting} has not fired`
  }

  function findUnfinished(): string | null {
    for (const [reaction, rows] of unfinished)
      for (const id of rows.keys()) return `${reaction} has not finished ${id}`
    return null
  }

  /** `act` runs once a second meanwhile. */
  async function until(what: string, find: () => string | null, act = () => {}): Promise<void> {
    for (const deadlineMs = run.time.now() + finishMs; !run.isViolated(); act()) {
      // A node may have been stopping when the faults ended.
      cluster.fleet.restartFailed()
      const nextMs = run.time.now() + 1000
      await cluster.phases.runUntil(() => run.time.now() >= nextMs)
      if (find() === null) return
      if (nextMs > deadlineMs) run.violated(`${what}: ${find()}`)
    }
  }

  function reload(): void {
    if (run.stage.isEnding) return
    const nodes = cluster.fleet.ready()
    if (nodes.length > 0) dice.pick(nodes).parts.upcaster.codeChanged(['counter'])
    run.time.after(dice.integer(1000, 6000), reload)
  }

  /** Retries all parked events, or drops the first one of the stuck instance. */
  function operate(): void {
    const [parked] = stateOf('stuck')?.waiting ?? []
    const [node] = cluster.fleet.ready()
    const isDrop = parked?.type === 'event' && code.isBroken
    if (isDrop) checks.reactions.dropped('work', `${aggregateName(parked.aggregate)}/${parked.sequence}`)
    const selection = isDrop ? { of: `${parked.step}.0/stuck` } : { all: true }
    // The entry may not be listed yet, or may have left the list. The next round tries again.
    node
      ?.call(({ api }) => api.processes[isDrop ? 'dropRefused' : 'retryRefused']('work', selection))
      .catch(() => {})
    code.isBroken = false
  }

  return {
    limits: { backlogLimits },
    counts,
    called(event: string) {
      called.add(event)
      unfinished.get(keys.handler).delete(event)
    },
    begin(...parts) {
      ;[run, checks, cluster] = parts
      // A restored cluster must work off the backlogs of its backup before it counts as formed.
      code.isBroken = run.init.restored === undefined
      unfinished = new Map(Object.values(keys).map(key => [key, new Map()]))
      lists = new Map()
      run.time.after(5000, reload)
    },
    committed: rows => rows.forEach(committed),
    async afterFaults() {
      await until('healthy owners finish while others are stuck', findWaitingHealthy)
      counts.stuckEvents += unfinished.get(keys.process).size
      if (dice.chance(0.5)) code.isBroken = false
      await until('all owners finish after the repair', findUnfinished, operate)
    },
  }
}
