// Withholds encrypted data after a recovery, until this node has applied the erasures that the key copy records. The
// survivors may have missed a `forget` that only the lost nodes and the copy knew.
//
// The pending recovery is in the controller's log, so a node that joins and receives the survivors' keys waits, too.
import type { PendingErasures } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { referenceOf } from '../../store/event-cipher.ts'
import { pause } from '../../time/waiting.ts'

/** A call waits this long for the first attempt to read the copy. */
const firstAttemptMsMax = 2000
/** Also the minimum duration of a call that fails, because callers retry at once. */
const pollIntervalMs = 100

export interface RecoveryGate {
  /** Call it before the node starts, if the node has a key location. The data of `permanentSubject` never waits, because it cannot be forgotten. */
  enable(options: { readonly permanentSubject: string }): void
  /** Returns the recovery for which this node still has to read the key copy, or null. */
  unapplied(): PendingErasures | null
  noteApplied(recovery: string): void
  /** Records why the last attempt to read the copy failed. */
  noteProblem(problem: string): void
  problem(): string | null
  isClosed(): boolean
  /** Whether the data of the subject with this reference must be neither decrypted nor written now. */
  withholds(reference: string): boolean
  /** Resolves when the gate is open. Throws KEY_UNAVAILABLE after a short wait. */
  pass(details?: { readonly key: string }): Promise<void>
}

export function createRecoveryGate(init: {
  readonly scope: string
  readonly clock: Clock
  readonly pendingErasures: () => PendingErasures | null
}): RecoveryGate {
  const { clock } = init
  /** Null while the gate is disabled. */
  let permanentReference: string | null = null
  let appliedRecovery: string | null = null
  let problem: string | null = null

  function unapplied(): PendingErasures | null {
    const pending = permanentReference === null ? null : init.pendingErasures()
    return pending?.recovery === appliedRecovery ? null : pending
  }

  const isClosed = (): boolean => unapplied()?.isSkipped === false

  return {
    enable({ permanentSubject }) {
      permanentReference = referenceOf(init.scope, permanentSubject)
    },
    unapplied,
    noteApplied(recovery) {
      appliedRecovery = recovery
      problem = null
    },
    noteProblem(text) {
      problem = text
    },
    problem: () => problem,
    isClosed,
    withholds: reference => isClosed() && reference !== permanentReference,
    async pass(details) {
      const deadline = clock.now() + firstAttemptMsMax
      if (!isClosed()) return
      do await pause(clock, pollIntervalMs)
      while (isClosed() && problem === null && clock.now() < deadline)
      if (!isClosed()) return
      throw new GlynError(
        'KEY_UNAVAILABLE',
        `encrypted data waits until this node has read which subjects were forgotten before the recovery: ${problem ?? 'the key copy is still being read'}. Make the key copy readable, or end the wait with glyn-node archive skip-erasures`,
        { details },
      )
    },
  }
}
