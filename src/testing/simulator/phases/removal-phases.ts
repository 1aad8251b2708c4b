// The final phases of a simulation that removes events: wait for all due removals, replace a node, and retry commands
// whose events were removed.

import type { CommitOracle } from '../checks/commit-oracle.ts'
import type { Ledger } from '../checks/ledger.ts'
import type { RemovalWatch } from '../checks/removal-watch.ts'
import type { ClientHandle } from '../clients/client.ts'
import { refusedCommandsOf } from '../clients/dead-letters.ts'
import type { Trace } from '../trace.ts'
import type { Fleet } from '../world/fleet.ts'
import type { Dice } from '../world/seeded-random.ts'
import { convergenceMsMax, type Phases } from './phases.ts'

const dropTimeoutMs = 3000
const lateRetriesMax = 12

export async function runRemovalPhases(init: {
  readonly dice: Dice
  readonly trace: Trace
  readonly fleet: Fleet
  readonly oracle: CommitOracle
  readonly ledger: Ledger
  readonly ends: RemovalWatch
  readonly client: ClientHandle
  readonly phases: Pick<Phases, 'converge'>
  readonly isViolated: () => boolean
}): Promise<void> {
  const { dice, trace, fleet, oracle, ledger, ends, client, phases, isViolated } = init

  /**
   * Drops the remaining refused commands, as an operator would, because each one blocks the removal of its instance.
   * Parked events have been handled by now.
   */
  function clearLists(): void {
    const [node] = fleet.ready()
    // A failed call is repeated at the next poll.
    for (const { process, entry } of refusedCommandsOf(oracle))
      node
        ?.call(({ api }) => api.processes.dropRefused(process, { of: entry }, { timeoutMs: dropTimeoutMs }))
        .catch(() => {})
  }

  const awaitRemovals = (what: string, isDone: () => string | null = () => null): Promise<void> =>
    phases.converge(convergenceMsMax, what, () => {
      clearLists()
      return isDone() ?? ends.findOverdueRemoval()
    })

  await awaitRemovals('the events that are due are removed')
  if (isViolated()) return

  if (dice.chance(0.5)) {
    const old = dice.pick(fleet.ready().filter(({ role }) => role === 'full'))
    const next = fleet.addNode('full')
    trace.record(`${next.peerId} replaces ${old.peerId}`)
    fleet.start(next)
    await awaitRemovals('a new machine has the remaining events')
    if (isViolated()) return
    // The node exits once it has left, which may fail this call.
    old.call(({ api }) => api.leave()).catch(error => old.isGone || client.reportError(error))
    await awaitRemovals('the old machine leaves', () => (old.isGone ? null : `${old.peerId} is a member`))
    if (isViolated()) return
  }

  const removed = [...oracle.aggregates()].flatMap(({ key, events }) =>
    events
      .slice(0, oracle.releasedThrough(key))
      .flatMap(({ commandId }) => ledger.sentAs(key, commandId) ?? []),
  )
  let open = Math.min(lateRetriesMax, removed.length)
  for (const { aggregate, command, commandId } of Array.from({ length: open }, () => dice.pick(removed)))
    void client
      .execute(aggregate.type, aggregate.id, command, { commandId, retry: true })
      .catch(client.reportError)
      .finally(() => (open -= 1))
  await awaitRemovals('late retries are answered', () => (open === 0 ? null : `${open} are not`))
}
