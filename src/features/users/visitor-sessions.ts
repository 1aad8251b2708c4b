// The sessions of visitors. A visitor has no identity, so the client's address takes the place of the user in every count.
import type { TurnWait, VisitorSession } from '../../api/access/users-api.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { CurrentRules } from './current-rules.ts'
import { createUserQuotas } from './user-quotas.ts'
import { createUserTurns } from './user-turns.ts'

/** Addresses are cheap, so all visitors together also have only this many questions ahead of a user in the queue of a query. */
const ofOneQuery = { concurrentRequests: 8, burst: 10_000 }

export function createVisitorSessions(
  clock: Clock,
  rules: Pick<CurrentRules, 'get'>,
): (addressGroup: string) => VisitorSession {
  // Visitors have counts of their own, so that many addresses cannot evict those of the users.
  const quotas = createUserQuotas(clock, 'the visitors of one address')
  const inTurnOfAddress = createUserTurns(clock, 'the visitors of one address')
  const inTurnOfQuery = createUserTurns(clock, 'the visitors of one query')
  const current: VisitorSession['current'] = () => rules.get().visitors

  /** The query still works on a question that has timed out. A short timeout therefore ends the caller's wait, but not the turn. */
  function inTurn<Result>(
    address: string,
    wait: TurnWait,
    work: (timeoutMs: number) => Promise<Result>,
  ): Promise<Result> {
    const { limits } = current()
    // A question can wait for a position that never comes, and must not block those that wait for nothing.
    const queue = JSON.stringify([wait.query, Boolean(wait.after)])
    return new Promise((resolve, reject) => {
      const late = (): void => reject(new GlynError('TIMEOUT', `no answer within ${wait.timeoutMs} ms`))
      const run = (leftMs: number): Promise<Result> =>
        work(limits.timeoutMs).finally(leftMs < limits.timeoutMs ? clock.after(leftMs, late) : undefined)
      inTurnOfAddress(address, limits, wait, timeoutMs =>
        inTurnOfQuery(queue, ofOneQuery, { ...wait, timeoutMs }, run),
      ).then(resolve, reject)
    })
  }

  return address => ({
    type: 'visitor',
    current,
    rightsFor: () => current().rights,
    inTurn: (wait, work) => inTurn(address, wait, work),
    countRequest: () => quotas.countRequest(address, current().limits),
    charge: (quota, amount) => quotas.charge(address, current().limits, quota, amount),
    countStream: () => quotas.countStream(address, current().limits),
  })
}
