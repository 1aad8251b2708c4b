// The gates through which the steps of one workflow pass on this node.
import type { Clock } from '../../../core/clock.ts'
import { linkSignal } from '../../../time/linked-signal.ts'
import { callsPerSecond } from '../../handler/call-limits.ts'
import { type CallGate, createCallGate } from '../../reactions/lane/call-gate.ts'
import type { StepSettings } from './create-flow.ts'
import type { RunScope } from './run-scope.ts'
import type { StepLimit, Workflow } from './workflow.ts'

/** As for an activity. */
const concurrencyDefault = 10

export function createStepLimits(init: {
  readonly clock: Clock
  readonly workflow: () => Workflow
  /** The number of nodes that share a rate limit. */
  readonly leadingNodes: () => number
}): RunScope['enter'] {
  const shared = new Map<string, CallGate>()
  /** The names of steps may hold ids, so their gates exist only while they are in use. */
  const own = new Map<string, { readonly gate: CallGate; users: number }>()

  const gateFor = (limit: () => StepLimit | undefined): CallGate =>
    createCallGate({
      clock: init.clock,
      concurrency: () => limit()?.concurrency ?? concurrencyDefault,
      perSecond() {
        const rateLimit = limit()?.rateLimit
        return rateLimit === undefined
          ? Number.POSITIVE_INFINITY
          : callsPerSecond(rateLimit) / init.leadingNodes()
      },
    })

  return async ({ limit: name, isShared }: StepSettings, halt, request) => {
    if (isShared)
      return await shared
        .getOrInsertComputed(name, () => gateFor(() => init.workflow().limits[name]))
        .enter(halt, request)
    const entry = own.getOrInsertComputed(name, () => ({ gate: gateFor(() => undefined), users: 0 }))
    entry.users += 1
    // A gate leaves a listener on each signal that it has seen, and `halt` lives much longer than this gate.
    const waiting = linkSignal([halt])
    const release = await entry.gate.enter(waiting.signal, request).finally(waiting.unlink)
    const leave = (): void => {
      release?.()
      entry.users -= 1
      if (entry.users === 0) own.delete(name)
    }
    return release === undefined ? void leave() : leave
  }
}
