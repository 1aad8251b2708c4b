// The options that handlers and process managers share are refused with the name of the wrong field.
import t from 'tap'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'

const define = options => defineHandler({ name: 'mail', onError: 'park', handle() {}, ...options })

for (const [field, valid, invalid] of [
  ['name', ['a-1'], [7, 'Mail']],
  ['formerly', ['post'], [7, 'a/b', 'mail']],
  [
    'filter',
    [{ aggregateTypes: undefined }],
    [7, null, { types: [] }, { eventTypes: 'A' }, { eventTypes: [7] }],
  ],
  ['backfill', [true, ['Paid']], ['Paid', [7]]],
  ['startFrom', ['now', 'beginning'], ['start']],
  ['attempts', [1, 100], [0, 1.5, '3', 101]],
])
  t.test(`a wrong ${field} is refused by name`, async t => {
    for (const value of valid) t.doesNotThrow(() => define({ [field]: value }))
    for (const value of invalid)
      t.throws(() => define({ [field]: value }), { code: 'INVALID_ARGUMENT', message: `handler: ${field}` })
  })

t.test('attempts are refused if the event is retried indefinitely', async t => {
  t.throws(() => define({ attempts: 3, onError: 'retry' }), /only with/)
})
