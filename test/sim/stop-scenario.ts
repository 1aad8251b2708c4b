// An operator stops and resumes writes at random points, while nodes crash. The simulator's own checks show that all work continues.
import { endsAtStop, isCut, markerAfter } from '../../src/aggregates/stop-marker.ts'
import { hasCode, isGlynError } from '../../src/core/errors.ts'
import type { Checks } from '../../src/testing/simulator/checks/simulation-checks.ts'
import type { SimulationRun } from '../../src/testing/simulator/simulation-run.ts'
import type { SimulatedCluster } from '../../src/testing/simulator/world/simulated-cluster.ts'

export interface StopScenarioInit {
  readonly dice
  /** Nodes crash only while writes are stopped, so no finished call may be repeated. It needs a single node. */
  readonly isExact?: boolean
  /** Runs after each complete stop, with the result of `stopWrites`. Writes stay stopped until it resolves. */
  readonly onStopped?: (
    stopped,
    parts: { run: SimulationRun; checks: Checks; cluster: SimulatedCluster },
  ) => Promise<void>
}

export function createStopScenario({ dice, isExact = false, onStopped }: StopScenarioInit) {
  let run: SimulationRun
  let checks: Checks
  let cluster: SimulatedCluster
  /** True from the success of `stopWrites` until the first call of `resumeWrites`. */
  let isStopped = false
  let isOperating = false
  const finished = new Set<string>()
  /** The handlers whose calls have outlasted a stop. */
  const excused = new Set<string>()
  const counts = { stops: 0, failedAttempts: 0, unfinished: 0 }

  const pause = (ms: number) => new Promise<void>(resolve => run.time.after(ms, resolve))

  function crashOne(): void {
    const nodes = cluster.fleet.ready()
    if (nodes.length === 0) return
    const node = dice.pick(nodes)
    run.trace.record(`${node.peerId} crashes during a stop of writes`)
    node.crash()
    run.time.after(dice.between(10, 2000), cluster.fleet.restartFailed)
  }

  /** Repeats the call on random nodes. Returns undefined if `givesUp` ends that. */
  async function repeat(action, givesUp = () => false) {
    for (; !run.isViolated(); await pause(dice.between(10, 500))) {
      const nodes = cluster.fleet.ready()
      if (nodes.length === 0) continue
      try {
        return await dice.pick(nodes).call(({ api }) => action(api))
      } catch (error) {
        const isOfFault = isGlynError(error) && (error.retryable || hasCode(error, 'MEMBER_REMOVED'))
        if (!isOfFault) run.violated(`writes cannot be stopped or resumed: ${String(error)}`)
        counts.failedAttempts += 1
        if (givesUp()) return undefined
      }
    }
  }

  function checkMarkers(): void {
    const markers = Array.from({ length: run.init.plan.partitions }, (_, at) =>
      checks.oracle
        .log(at + 1)
        .flatMap(({ record }) => record ?? [])
        .reduce(markerAfter, undefined),
    )
    if (!endsAtStop(markers, markers[0]?.clusterId)) run.violated('a partition does not end at the stop')
  }

  async function stopOnce(): Promise<void> {
    if (!isExact && dice.chance(0.6)) run.time.after(dice.between(0, dice.pick([30, 300])), crashOne)
    const options = { waitMs: dice.pick([0, 100, 3000]), timeoutMs: dice.pick([4000, 10_000]) }
    const stopped = await repeat(
      api => api.stopWrites(options),
      () => !isExact && dice.chance(0.2),
    )
    if (stopped !== undefined) {
      run.trace.record('writes are stopped')
      isStopped = true
      counts.stops += 1
      counts.unfinished += stopped.unfinished.length
      for (const { name } of stopped.unfinished) excused.add(name)
      checkMarkers()
      if (dice.chance(0.6)) crashOne()
      await pause(dice.between(0, 4000))
      await onStopped?.(stopped, { run, checks, cluster })
    }
    isStopped = false
    await repeat(api => api.resumeWrites())
    run.trace.record('writes are resumed')
  }

  async function operate(): Promise<void> {
    isOperating = true
    do {
      await pause(dice.between(0, 3000))
      await stopOnce()
    } while (!run.stage.isEnding && !run.isViolated())
    isOperating = false
  }

  return {
    limits: undefined,
    counts,
    /** A handler reports the start of a call, and calls the result at its end. */
    calling(handler: string, event: string) {
      const key = `${handler} ${event}`
      if (isExact && isStopped) run.violated(`${handler} is called for ${event} while writes are stopped`)
      if (isExact && finished.has(key) && !excused.has(handler))
        run.violated(`${handler} is called again for ${event}`)
      return () => void finished.add(key)
    },
    begin(...parts) {
      ;[run, checks, cluster] = parts
    },
    committed([row]) {
      if (isStopped && !isCut(row.aggregateType))
        run.violated(`${row.commandId} was committed while writes were stopped`, row)
    },
    duringFaults: () => void operate(),
    async afterFaults() {
      const findOperating = () => (isOperating ? 'the operator is still at work' : null)
      await cluster.phases.converge(150_000, 'writes are resumed', findOperating, () => null)
    },
  }
}
