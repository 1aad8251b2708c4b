// Why commands were refused, as far as it outlives a restart.
import t from 'tap'
import { createRefusals } from '../../src/aggregates/refusals.ts'
import type { CommandEnvelope } from '../../src/core/aggregate/command.ts'
import type { Outcome } from '../../src/core/aggregate/outcome.ts'

t.test('what was forgotten does not come back with a restart', async t => {
  const create = () => createRefusals({ clock: { wallTime: () => 0 }, aggregates: { get: () => undefined } })
  const aggregate = { type: 'patient', id: 'p-1' }
  const envelope = { aggregate, commandId: 'c', command: { type: 'Admit' } } as unknown as CommandEnvelope
  const before = create()
  before.note(envelope, { type: 'rejected', code: 'no_bed', message: 'no bed for Ann Lee' } as Outcome)
  const written = before.serialize() ?? ''
  t.match(written, 'Ann Lee')
  t.equal(before.serialize(), null)

  // Its aggregates have a subject by now.
  const now = create()
  now.recall(written)
  t.match(now.of(aggregate), [{ message: 'no bed for Ann Lee' }])
  now.forget([aggregate])
  t.equal(now.serialize(), '[]')
})
