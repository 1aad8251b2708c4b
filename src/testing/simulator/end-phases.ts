// What a healed cluster goes through where events are removed: all goes that is due, a machine is replaced, and commands of long ago come again.
import type { Canon } from './canon.ts'
import type { ClientHandle } from './client.ts'
import { refusedCommandsOf } from './dead-letters.ts'
import type { EndWatch } from './end-watch.ts'
import type { Fleet } from './fleet.ts'
import type { Ledger } from './ledger.ts'
import { convergenceMsMax, type Phases } from './phases.ts'
import type { Dice } from './seeded-random.ts'
import type { Story } from './story.ts'

const dropTimeoutMs = 3000
const lateRetriesMax = 12

export async function seeEndsThrough(init: {
  readonly dice: Dice
  readonly story: Story
  readonly fleet: Fleet
  readonly canon: Canon
  readonly ledger: Ledger
  readonly ends: EndWatch
  readonly client: ClientHandle
  readonly phases: Pick<Phases, 'converge'>
  readonly isViolated: () => boolean
}): Promise<void> {
  const { dice, story, fleet, canon, ledger, ends, client, phases, isViolated } = init

  /** As people do: what was put aside is handled by now, and what is still on a list holds up its instance. */
  function clearLists(): void {
    const [node] = fleet.ready()
    // What fails is tried again at the next poll.
    for (const { process, entry } of refusedCommandsOf(canon))
      node
        ?.call(({ api }) => api.processes.dropRefused(process, { of: entry }, { timeoutMs: dropTimeoutMs }))
        .catch(() => {})
  }

  const allGoes = (what: string, isDone: () => string | null = () => null): Promise<void> =>
    phases.converge(convergenceMsMax, what, () => {
      clearLists()
      return isDone() ?? ends.whatStays()
    })

  await allGoes('what is due is removed')
  if (isViolated()) return

  if (dice.chance(0.5)) {
    const old = dice.pick(fleet.ready().filter(({ role }) => role === 'full'))
    const next = fleet.addNode('full')
    story.tell(`${next.peerId} takes the place of ${old.peerId}`)
    fleet.start(next)
    await allGoes('a new machine has what is left')
    if (isViolated()) return
    // It ends when it has left.
    old.call(({ api }) => api.leave()).catch(error => old.isGone || client.complain(error))
    await allGoes('the old machine leaves', () => (old.isGone ? null : `${old.peerId} is a member`))
    if (isViolated()) return
  }

  const removed = [...canon.aggregates()].flatMap(({ key, events }) =>
    events
      .slice(0, canon.releasedThrough(key))
      .flatMap(({ commandId }) => ledger.sentAs(key, commandId) ?? []),
  )
  let open = Math.min(lateRetriesMax, removed.length)
  for (const { aggregate, command, commandId } of Array.from({ length: open }, () => dice.pick(removed)))
    void client
      .execute(aggregate.type, aggregate.id, command, { commandId, retry: true })
      .catch(client.complain)
      .finally(() => (open -= 1))
  await allGoes('late retries are answered', () => (open === 0 ? null : `${open} are not`))
}
