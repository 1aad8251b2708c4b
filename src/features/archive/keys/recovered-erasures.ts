// After a recovery, applies the erasures that the key copy records. This is the only time that the copy may destroy keys of
// a running cluster: the members that knew of those erasures may all be lost.
//
// Each member with `--keys-to` reads the copy itself, and withholds encrypted data until then. The leader of the controller
// ends that for the whole cluster once every member has its erasures.
import type { ClusterState, PendingErasures } from '../../../cluster/cluster-state.ts'
import type { ControllerLog } from '../../../cluster/controller/controller-log.ts'
import type { Clock } from '../../../core/clock.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import type { KeyStore } from '../../../store/key-store.ts'
import { backoffMs, pause } from '../../../time/waiting.ts'
import type { Erasure } from '../../erasure/index.ts'
import type { ObjectStore } from '../locations/object-store.ts'
import { oneCallAtATime } from '../locations/one-call-at-a-time.ts'
import { loadKeyCopy } from './read-key-copy.ts'

const callMsMax = 60_000
const backoff = { backoffMsMin: 500, backoffMsMax: 5000 }
const pollIntervalMs = 1000
const submitTimeoutMs = 10_000

export interface RecoveredErasuresNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly state: () => ClusterState
  readonly controller: Pick<ControllerLog, 'isLeader' | 'submit' | 'onChange'>
  readonly settings: { readonly clusterId: string }
  readonly keys: Pick<KeyStore, 'isEmpty'>
  readonly erasure: Pick<Erasure, 'recoveryGate' | 'join' | 'gatherKeys' | 'haveAllAgreedSince'>
  /** Undefined without `--keys-to`. */
  readonly keysTo: ObjectStore | undefined
  readonly closed: AbortSignal
}

/** Works whenever the controller's log shows a pending recovery, until `closed` is aborted. */
export function applyRecoveredErasures(needs: RecoveredErasuresNeeds): void {
  const { state, controller, keysTo, closed } = needs
  let isRunning = false

  async function run(): Promise<void> {
    if (isRunning) return
    isRunning = true
    while (state().pendingErasures !== null && !closed.aborted) {
      if (keysTo !== undefined) await readUntilApplied(needs, keysTo)
      await settleForCluster(needs)
    }
    isRunning = false
  }

  // A node that is still copying the controller's log may meet a recovery at any time.
  controller.onChange(() => void run())
  void run()
}

/** Continues after an operator has ended the wait, so that the erasures take effect when the copy returns. */
async function readUntilApplied(needs: RecoveredErasuresNeeds, keysTo: ObjectStore): Promise<void> {
  const { clock, log, closed } = needs
  const gate = needs.erasure.recoveryGate
  const store = oneCallAtATime(keysTo, { clock, msMax: callMsMax })
  const { location } = store
  for (let attempt = 1; !closed.aborted; attempt += 1) {
    const pending = gate.unapplied()
    if (pending === null) return
    try {
      await applyCopy(needs, store, pending)
      gate.noteApplied(pending.recovery)
      log.info({ location }, 'key copy: its erasures are applied after the recovery')
    } catch (error) {
      if (closed.aborted) return
      if (gate.problem() === null)
        log.warn(
          { location },
          `key copy: its erasures cannot be applied after the recovery: ${messageOf(error)}`,
        )
      gate.noteProblem(messageOf(error))
      await pause(clock, backoffMs(attempt, backoff), closed)
    }
  }
}

/** Also takes the keys that no survivor has. Throws if the copy may have erasures that could not be read. */
async function applyCopy(
  { settings, keys, erasure, closed }: RecoveredErasuresNeeds,
  store: ObjectStore,
  { isCopyExpected }: PendingErasures,
): Promise<void> {
  const cluster = settings.clusterId
  const { objects, damaged } = await loadKeyCopy(store, { cluster, into: erasure, signal: closed })
  if (damaged.length > 0)
    throw new GlynError('FILE_DAMAGED', `${store.location} has damaged objects, such as ${damaged[0]}`)
  if (objects > 0 || !isCopyExpected) return
  // A cluster without keys writes no copy.
  await erasure.gatherKeys(closed)
  if (!keys.isEmpty())
    throw new GlynError(
      'ENTITY_NOT_FOUND',
      `${store.location} has no keys of cluster ${cluster}; check the URL and the mount`,
    )
}

async function settleForCluster(needs: RecoveredErasuresNeeds): Promise<void> {
  const { clock, log, state, controller, erasure, closed } = needs
  const appliedAtMs = clock.now()
  const isSettled = (): boolean =>
    needs.keysTo === undefined ? state().locations.keys == null : erasure.haveAllAgreedSince(appliedAtMs)
  while (!closed.aborted) {
    const recovery = state().pendingErasures?.recovery
    if (recovery === undefined || erasure.recoveryGate.unapplied() !== null) return
    if (controller.isLeader() && isSettled())
      await controller
        .submit({ type: 'settle-erasures', recovery, outcome: 'applied' }, { timeoutMs: submitTimeoutMs })
        .catch((error: unknown) =>
          log.debug({ error: String(error) }, 'key copy: the end of the recovery is not recorded yet'),
        )
    await pause(clock, pollIntervalMs, closed)
  }
}

/** Lets all members decrypt although they have not read the copy. Returns false if no recovery was waiting. */
export async function skipRecoveredErasures(
  {
    state,
    controller,
  }: { readonly state: () => ClusterState; readonly controller: Pick<ControllerLog, 'submit'> },
  { timeoutMs }: { readonly timeoutMs: number },
): Promise<boolean> {
  const pending = state().pendingErasures
  if (pending === null || pending.isSkipped) return false
  const { recovery } = pending
  await controller.submit({ type: 'settle-erasures', recovery, outcome: 'skipped' }, { timeoutMs })
  return true
}
