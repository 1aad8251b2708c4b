// Reports a projection's committed progress to the cluster in the background, so that a slow leader never delays the
// read model. A lost report only makes the lag look larger and retention wait longer.
import type { ProjectionState, ProjectionsApi } from '../../api/readers/projections-api.ts'
import type { Clock } from '../../core/clock.ts'
import { createOneAtATime, repeat } from '../../time/waiting.ts'

const reportIntervalMs = 500
/** An unchanged state is repeated, because a new leader does not know that the projection is alive or failing. */
const heartbeatMs = 10_000
const reportTimeoutMs = 2000

type Report = Parameters<ProjectionsApi['report']>[1]

export interface ProgressReporter {
  /** Records what the database has committed. Nothing is reported while the state is undefined. */
  setState(state: ProjectionState | undefined): void
  setError(message: string | undefined): void
  /** Resolves when no report is in flight. */
  settled(): Promise<void>
  /** Sends what is not reported yet, and stops. */
  stop(): Promise<void>
}

export function startProgressReporter(init: {
  readonly name: string
  readonly projections: Pick<ProjectionsApi, 'report'>
  readonly clock: Pick<Clock, 'now' | 'after'>
  readonly onFailure: (error: unknown) => void
}): ProgressReporter {
  const { name, projections, clock } = init
  const turns = createOneAtATime()
  let state: ProjectionState | undefined
  let error: string | undefined
  let last = { text: '', atMs: 0 }

  async function send(): Promise<void> {
    if (state === undefined) return
    const report: Report = error === undefined ? state : { ...state, error }
    const text = JSON.stringify(report)
    if (text === last.text && clock.now() - last.atMs < heartbeatMs) return
    try {
      await projections.report(name, report, { timeoutMs: reportTimeoutMs })
      last = { text, atMs: clock.now() }
    } catch (failure) {
      init.onFailure(failure)
    }
  }

  const cancel = repeat(clock, reportIntervalMs, () => turns.run(send))
  return {
    setState(next) {
      state = next
    },
    setError(message) {
      error = message
    },
    settled: () => turns.run(async () => {}),
    async stop() {
      cancel()
      await turns.run(send)
    },
  }
}
