// The simulator's check of the outcomes that are stored for retries.
import t from 'tap'
import { retriesKey } from '../../src/aggregates/outcomes.ts'
import { defineAggregate } from '../../src/core/aggregate/aggregate.ts'
import { Ledger } from '../../src/testing/simulator/checks/ledger.ts'

const aggregate = { type: 'user', id: 'ada' }
const user = defineAggregate({ type: 'user', emptyState: {}, handle: () => [], apply: state => state })

function violationsAfterStoring(commandId: string) {
  const violations = []
  const ledger = new Ledger({
    oracle: { aggregate: () => undefined },
    aggregates: new Map([['user', user]]),
    stamps: { sent() {} },
    violated: text => violations.push(text),
  })
  ledger.sends({ aggregate, commandId: 'sent', command: { type: 'Register' } }, 'node-1')
  ledger.committed({ key: retriesKey(aggregate) }, [{ commandId, index: 7, type: 'Kept', data: '{}' }])
  return violations
}

t.test('a stored outcome of a command that no client sent is a violation', async t => {
  t.match(violationsAfterStoring('unknown'), [/entry 7 keeps .* of command unknown of user\/ada/])
})

t.test('a pass over the claims may store an outcome', async t => {
  t.same(violationsAfterStoring('glyn:claims/1'), [])
})
