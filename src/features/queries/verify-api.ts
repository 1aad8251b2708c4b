// Starts the verification of a read model, and lets a caller wait for it or look it up.
import { checkPositive } from '../../api/input/check-arguments.ts'
import type { QueriesApi } from '../../api/readers/queries-api.ts'
import { timeoutMsMax } from '../../api/timeouts.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import { withHardDeadline } from '../../time/waiting.ts'

export const createVerifyApi = (
  host: Pick<QueryHost, 'verify' | 'accept' | 'verification'>,
  clock: Clock,
): Pick<QueriesApi, 'verify' | 'verification'> => ({
  async verify(name, { wait = true, accept = false, timeoutMs = timeoutMsMax, signal } = {}) {
    checkPositive('timeoutMs', timeoutMs)
    for (const [option, value] of Object.entries({ wait, accept }))
      if (typeof value !== 'boolean')
        throw new GlynError('INVALID_ARGUMENT', `${option} is ${showValue(value)}; allowed: true, false`)
    if (accept) signal?.throwIfAborted()
    const { now, ended } = accept ? { now: undefined, ended: host.accept(name) } : host.verify(name)
    if (!wait && now !== undefined) return now
    const text = `query ${name} was not verified within ${timeoutMs} ms. The verification continues, and \`glyn-node queries\` shows it`
    const late = (): Error => new GlynError('TIMEOUT', text)
    return await withHardDeadline(clock, timeoutMs, () => ended, { late, outer: signal })
  },
  async verification(name) {
    const found = host.verification(name)
    if (found !== undefined) return found
    throw new GlynError('ENTITY_NOT_FOUND', `the current read model of query ${name} has not been verified`)
  },
})
