// Calls from any member to the member that writes the archive, which is the leader of the controller.
import type { ClusterState } from '../../../cluster/cluster-state.ts'
import type { ControllerLog } from '../../../cluster/controller/controller-log.ts'
import { isUnsupportedMethod, type MemberCalls } from '../../../cluster/member-calls.ts'
import type { Clock, Random } from '../../../core/clock.ts'
import { GlynError, hasCode } from '../../../core/errors.ts'
import { controllerPartition } from '../../../core/partitions/partition-of.ts'
import type { LeaderTable } from '../../../registry/leader-table.ts'
import { withLinkedSignal } from '../../../time/linked-signal.ts'
import { repeat, retrying, withHardDeadline } from '../../../time/waiting.ts'

const backoff = { backoffMsMin: 100, backoffMsMax: 2000 }
const leaderPollIntervalMs = 250
/** The time that the writer's response may take to arrive. */
const responseMsMax = 500
const retriedCodes = [
  'UNAVAILABLE',
  'PEER_UNREACHABLE',
  'OUTCOME_UNKNOWN',
  'SHUTTING_DOWN',
  'TIMEOUT',
] as const

export interface WriterCallsInit {
  readonly members: MemberCalls
  readonly table: Pick<LeaderTable, 'leaderOf'>
  readonly controller: Pick<ControllerLog, 'isLeader'>
  readonly state: () => ClusterState
  readonly clock: Clock
  readonly random: Random
  readonly closed: AbortSignal
}

export interface CallOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** Makes one attempt only. */
  readonly isOnce?: boolean
}

/** Runs on the writer. It must be safe to run twice, and should end within `timeoutMs`. */
export type WriterHandler<Input, Output> = (
  input: Input,
  options: { readonly timeoutMs: number; readonly signal: AbortSignal },
) => Promise<Output>

/**
 * Serves the method on this node, and returns a function that calls it on the writer. That function retries through elections and failures until its
 * deadline. It throws INVALID_ARGUMENT if the writer runs a release without the method.
 */
export function defineWriterCall<Input, Output>(
  init: WriterCallsInit,
  method: string,
  handler: WriterHandler<Input, Output>,
): (input: Input, options: CallOptions) => Promise<Output> {
  const { members, table, controller, state, clock, random, closed } = init
  const writer = (): string | null => table.leaderOf(controllerPartition).leader

  async function runHere(input: Input, timeoutMs: number, signal: AbortSignal): Promise<Output> {
    if (!controller.isLeader())
      throw new GlynError('UNAVAILABLE', 'another member has taken over the archive')
    return await handler(input, { timeoutMs, signal })
  }

  const call = members.method(
    method,
    'closed-in-outage',
    ({ input, timeoutMs }: { readonly input: Input; readonly timeoutMs: number }) =>
      runHere(input, timeoutMs, closed),
  )

  async function runOn(
    peerId: string,
    input: Input,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<Output> {
    const name = state().nodes.get(peerId)?.name ?? peerId
    const replaced = new AbortController()
    const stop = repeat(clock, leaderPollIntervalMs, () => {
      if (writer() !== peerId)
        replaced.abort(new GlynError('UNAVAILABLE', `node ${name} no longer writes the archive`))
    })
    try {
      return await withLinkedSignal([signal, replaced.signal], ended =>
        call.on(peerId, { input, timeoutMs }, { timeoutMs: timeoutMs + responseMsMax, signal: ended }),
      )
    } catch (error) {
      if (!isUnsupportedMethod(error, method)) throw error
      throw new GlynError(
        'INVALID_ARGUMENT',
        `node ${name} writes the archive and is still starting; try again`,
      )
    } finally {
      stop()
    }
  }

  return (input, { timeoutMs, signal: outer, isOnce = false }) =>
    withLinkedSignal([closed, outer], async signal => {
      const attempt = async ({ timeoutMs: leftMs }: { readonly timeoutMs: number }): Promise<Output> => {
        const peerId = writer()
        if (peerId === null)
          throw new GlynError(
            'UNAVAILABLE',
            'no member writes the archive, because the controller has no leader',
          )
        return peerId === members.self
          ? await runHere(input, leftMs, signal)
          : await runOn(peerId, input, leftMs, signal)
      }
      const mayRetry = (error: GlynError): boolean => !isOnce && hasCode(error, ...retriedCodes)
      return await retrying(attempt, { clock, random, backoff, timeoutMs, signal, mayRetry })
    })
}

/** Bounds a handler's work. `describe` says what the work is waiting for when the time is up. */
export const withinCall = <Result>(
  clock: Clock,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
  work: (signal: AbortSignal) => Promise<Result>,
  describe: () => string,
): Promise<Result> =>
  withHardDeadline(clock, timeoutMs, work, {
    late: () => new GlynError('TIMEOUT', describe()),
    outer: signal,
  })
