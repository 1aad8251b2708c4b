// The first few attempts at an event are not shown as failures on the map.
import t from 'tap'
import type { Failure } from '../../src/api/readers/failures-api.ts'
import { withoutRoutineRetries } from '../../src/page/routine-retries.ts'

const routine = { state: 'failing', attempts: 4 } as Failure
const others = [
  { state: 'failing', attempts: 5 },
  { state: 'failing', attempts: null },
  { state: 'failed', attempts: 1 },
] as Failure[]
const owner = { kind: 'handler', name: 'charge', total: 10, failures: [routine, ...others] } as const

t.same(withoutRoutineRetries({ owners: [owner], silent: ['b'] }), {
  owners: [{ ...owner, total: 9, failures: others }],
  silent: ['b'],
})
