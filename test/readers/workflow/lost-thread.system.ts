// Runs share the workflow's thread. A step that crashes it uses up its own attempts, and the other runs finish.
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

t.test('runs that share messages to their thread get their own results, also from the log', async t => {
  const place = createPlace(t)
  place.write({
    'processes/fulfil.ts': `import { defineWorkflow } from 'glyn-node'
      export default defineWorkflow({
        name: 'fulfil',
        filter: { eventTypes: ['Placed'] },
        startOn: 'Placed',
        run: (_, flow) => Promise.all(['a', 'b'].map(name => flow.step(name, () => flow.id + name))),
      })`,
  })
  const node = await place.start({ aggregates })
  const ids = Array.from({ length: 50 }, (_, number) => `o${number}`)
  const endsOf = () =>
    Promise.all(ids.map(id => node.processes.waitForEnd('fulfil', id, { timeoutMs: 60_000 })))
  const [ends] = await Promise.all([endsOf(), ...ids.map(id => callsOf(node).emit('Placed', id))])
  t.strictSame(
    ends.map(({ state }) => state),
    ids.map(id => finished([`${id}a`, `${id}b`])),
  )
  t.strictSame(await endsOf(), ends, 'a caller that has waited gets the same as one that asks later')
})

t.test('a step that leaves a promise pending returns within its own timeout', async t => {
  const place = createPlace(t)
  place.write({
    'processes/fulfil.ts': `import { defineWorkflow } from 'glyn-node'
      function call() {
        void new Promise(() => {})
        return 'done'
      }
      export default defineWorkflow({
        name: 'fulfil',
        filter: { eventTypes: ['Placed'] },
        startOn: 'Placed',
        run: (_, flow) => flow.step('call', call, { attempts: 1, timeoutMs: 1900 }),
      })`,
  })
  const { emit, endOf } = callsOf(await place.start({ aggregates }))
  await emit('Placed')
  t.strictSame(await endOf(), finished('done'))
})
