// Tells a slow answer from a node that hangs. A forwarded request may rightly take as long as its deadline, so it is abandoned
// only if its node does not respond to a probe either.
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'

/** A node is probed whenever a request has waited for this long. */
const probeAfterMs = 500
const probeTimeoutMs = 1000
/** How long a node that has failed is asked last. */
const suspectForMs = 10_000

export interface HolderProbes {
  /** Runs a call with a signal that aborts with `outer`, or when the node hangs. In that case it throws UNAVAILABLE. */
  whileAlive<Result>(
    peerId: string,
    outer: AbortSignal | undefined,
    call: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result>
  suspect(peerId: string): void
  isSuspect(peerId: string): boolean
}

export function createHolderProbes({
  clock,
  members,
}: {
  readonly clock: Clock
  readonly members: MemberCalls
}): HolderProbes {
  const ping = members.method<undefined, void>('queries.probe', 'open-in-outage', () => {})
  /** All waiting requests for a node share one probe. */
  const probing = new Map<string, Promise<boolean>>()
  const suspectUntilMs = new Map<string, number>()

  function isAlive(peerId: string): Promise<boolean> {
    const probe =
      probing.get(peerId) ??
      ping
        .tryOn(peerId, undefined, { timeoutMs: probeTimeoutMs })
        .then(({ failure }) => failure === null)
        .finally(() => probing.delete(peerId))
    probing.set(peerId, probe)
    return probe
  }

  return {
    whileAlive: (peerId, outer, call) =>
      new Promise((resolve, reject) => {
        const controller = new AbortController()
        let cancel: Cancel = () => {}
        let isOver = false
        const end = (): void => {
          isOver = true
          cancel()
          outer?.removeEventListener('abort', onAbort)
        }
        const abandon = (reason: unknown): void => {
          end()
          reject(reason)
          controller.abort(reason)
        }
        const onAbort = (): void => abandon(outer?.reason)
        const onProbed = (hasResponded: boolean): void => {
          if (isOver) return
          if (hasResponded) scheduleProbe()
          else abandon(new GlynError('UNAVAILABLE', 'it does not respond'))
        }
        const scheduleProbe = (): void => {
          cancel = clock.after(probeAfterMs, () => void isAlive(peerId).then(onProbed, abandon))
        }
        outer?.addEventListener('abort', onAbort)
        scheduleProbe()
        void call(controller.signal).then(resolve, reject).finally(end)
      }),
    suspect: peerId => void suspectUntilMs.set(peerId, clock.now() + suspectForMs),
    isSuspect: peerId => clock.now() < (suspectUntilMs.get(peerId) ?? Number.NEGATIVE_INFINITY),
  }
}
