// Lists, retries and drops the entries that the queries of this node have parked.

import { checkPositive, checkSelection } from '../../api/input/check-arguments.ts'
import type { ParkedApi, ParkedOptions } from '../../api/readers/queries-api.ts'
import { GlynError } from '../../core/errors.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import type {
  ParkedList,
  ParkedOutcome,
  ParkedSelection,
} from '../../readers/query/thread/parked-operations.ts'

const listTimeoutMs = 10_000
/** Thousands of entries may have to be handled. */
const handleTimeoutMs = 60_000
const entriesListedDefault = 100
const entriesListedMax = 10_000

export function createParkedApi(host: Pick<QueryHost, 'ask'>): ParkedApi {
  const handle = async (
    kind: 'retry' | 'drop',
    name: string,
    selection: ParkedSelection,
    { timeoutMs = handleTimeoutMs, signal }: ParkedOptions,
  ): Promise<ParkedOutcome> => {
    const options = { kind, timeoutMs: checkPositive('timeoutMs', timeoutMs), signal }
    const chosen = checkSelection(selection, 'an entry or an aggregate')
    return (await host.ask(name, kind, chosen, options)) as ParkedOutcome
  }
  return {
    async parked(name, { limit = entriesListedDefault, timeoutMs = listTimeoutMs, signal } = {}) {
      if (checkPositive('limit', limit) > entriesListedMax) {
        throw new GlynError('INVALID_ARGUMENT', `limit is ${limit}; allowed: 1 to ${entriesListedMax}`)
      }
      const options = { kind: 'parked', timeoutMs: checkPositive('timeoutMs', timeoutMs), signal } as const
      return (await host.ask(name, 'parked', { limit }, options)) as ParkedList
    },
    retryParked: (name, selection, options = {}) => handle('retry', name, selection, options),
    dropParked: (name, selection, options = {}) => handle('drop', name, selection, options),
  }
}
