// Warns when a node cannot reach any member. Usually the members or the network are down. But if all known members were
// replaced while this node was down, it stays isolated until it is given a member's address, because it ignores unknown
// peers.
import type { Cancel, Clock } from '../../core/clock.ts'
import { formatDuration } from '../../core/text/format.ts'
import { describeDialError } from '../../mesh/dialling/dial-error.ts'
import { secretAdvice } from '../../mesh/dialling/secret-advice.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import { repeat } from '../../time/waiting.ts'

const pollIntervalMs = 1000
/** The delay before the first warning. The interval then doubles, up to one hour. */
const firstWarningMs = 30_000
const warningIntervalMsMax = 3_600_000

export interface IsolationWarning {
  /** Describes the problem and the fix. Returns null if a member is connected or was recently. */
  text(): string | null
  start(): void
  stop(): void
}

export function createIsolationWarning(init: {
  readonly clock: Clock
  /** Peer ids of the other members, as far as they are known. */
  readonly others: () => readonly string[]
  readonly isConnected: (peerId: string) => boolean
  /** Whether a running member seems to have another cluster secret. */
  readonly isLockedOut?: () => boolean
  readonly dialErrorOf: Mesh['dialErrorOf']
  readonly engine: Pick<PartitionEngine, 'advice'>
  readonly warn: (text: string) => void
}): IsolationWarning {
  const { clock, others, isConnected } = init
  /** The last time at which a member was connected, or at which there were no other members. */
  let lastAt = clock.now()
  let nextWarningMs = firstWarningMs
  let hadContact = false
  let stop: Cancel = () => {}

  function text(): string | null {
    const known = others()
    if (known.length === 0 || known.some(isConnected)) return null
    const forMs = clock.now() - lastAt
    if (forMs < firstWarningMs) return null
    const since = hadContact ? '' : ', since it was started'
    const whom = known.length === 1 ? 'the only other member' : `any of the ${known.length} other members`
    const advice =
      init.isLockedOut?.() === true
        ? `A member ${secretAdvice.what}; ${secretAdvice.todo}`
        : init.engine.advice.isolatedNode
    const errors = known.flatMap(peerId => init.dialErrorOf(peerId) ?? [])
    const error = errors.find(({ hasAdvice }) => hasAdvice) ?? errors[0]
    const because = error === undefined ? '' : `; ${describeDialError('a member', error)}`
    return `this node has had no contact with ${whom} for ${formatDuration(forMs)}${since}${because}. ${advice}`
  }

  function poll(): void {
    const known = others()
    if (known.length === 0 || known.some(isConnected)) {
      hadContact ||= known.length > 0
      lastAt = clock.now()
      nextWarningMs = firstWarningMs
      return
    }
    const warning = clock.now() - lastAt >= nextWarningMs ? text() : null
    if (warning === null) return
    nextWarningMs = clock.now() - lastAt + Math.min(nextWarningMs, warningIntervalMsMax)
    init.warn(warning)
  }

  return {
    text,
    start() {
      lastAt = clock.now()
      stop = repeat(clock, pollIntervalMs, poll)
    },
    stop: () => stop(),
  }
}
