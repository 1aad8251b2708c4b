// A step that crashes the workflow's thread uses up its own attempts, and the other runs finish.
import t from 'tap'
import { eventually } from '../../support/eventually.ts'
import { createPlace } from '../reactions/on-a-node.ts'
import { aggregates, callsOf, finished } from './shop.ts'

t.test('a crash counts as an attempt of the step that has caused it, and of no other', async t => {
  const place = createPlace(t)
  place.write({
    'processes/fulfil.ts': `import { setTimeout } from 'node:timers/promises'
      import { defineWorkflow } from 'glyn-node'
      const call = id => (id === 'bad' ? process.exit(1) : setTimeout(500, 'done'))
      export default defineWorkflow({
        name: 'fulfil',
        filter: { eventTypes: ['Placed'] },
        startOn: 'Placed',
        run: (_, flow) => flow.step('call', () => call(flow.id), { attempts: 1 }),
      })`,
  })
  const { emit, stateOf } = callsOf(await place.start({ aggregates }))
  await Promise.all(['good', 'bad'].map(id => emit('Placed', id)))
  const statusOf = id =>
    stateOf(id).then(
      ({ status = 'running' }) => status,
      () => 'running',
    )
  for (const id of ['good', 'bad'])
    await eventually(async () => (await statusOf(id)) !== 'running', `run ${id} ends`, 15_000)
  t.strictSame(await stateOf('good'), finished('done'))
  t.match(await stateOf('bad'), { status: 'failed', error: { code: 'exhausted', isOutcomeUnknown: true } })
})
