import t from 'tap'
import { processKeys, renamedMark } from '../../../src/readers/reactions/names.ts'
import { planStart } from '../../../src/readers/reactions/partition/plan-start.ts'

const now = 50
const { in: key } = processKeys('billing')
const renamed = { kind: 'process', name: 'invoicing', stored: 'billing' } as const
const mark = renamedMark(renamed)
const withoutWrites = { type: 'start', rename: undefined, mustRecordCheckpoint: false, mustFlush: false }

t.test('a reaction continues at its stored position, even if that is 0', async t => {
  for (const stored of [0, 7]) {
    const plan = planStart({ key, startFrom: 'now' }, { [key]: stored }, now)
    t.strictSame(plan, { ...withoutWrites, stored, checkpoint: stored })
  }
})

t.test('a start from the beginning needs no record', async t => {
  const plan = planStart({ key, startFrom: 'beginning' }, {}, now)
  t.strictSame(plan, { ...withoutWrites, stored: undefined, checkpoint: 0 })
})

t.test('a start from now is stored before the first event', async t => {
  const plan = planStart({ key, startFrom: 'now' }, {}, now)
  t.hasStrict(plan, { stored: undefined, checkpoint: now, mustRecordCheckpoint: true, mustFlush: true })
})

t.test('the part `unlisted` takes the position of `out` until it has its own', async t => {
  const { unlisted: key, out: follows } = processKeys('billing')
  const plan = positions => planStart({ key, startFrom: 'now' }, positions, now)
  t.hasStrict(plan({ [follows]: 9 }), { checkpoint: 9, mustRecordCheckpoint: true, mustFlush: false })
  t.hasStrict(plan({ [follows]: 9, [key]: 4 }), { ...withoutWrites, checkpoint: 4 })
})

t.test('a rename is stored once, before the first event', async t => {
  const plan = positions => planStart({ key, names: renamed, startFrom: 'now' }, positions, now)
  t.hasStrict(plan({ [key]: 7 }), { checkpoint: 7, rename: mark, mustFlush: true })
  t.hasStrict(plan({ [key]: 7, [mark]: 1 }), { ...withoutWrites, checkpoint: 7 })
})

t.test('a renamed reaction without `formerly` does not start', async t => {
  const names = { ...renamed, stored: 'invoicing' }
  const plan = planStart({ key: processKeys('invoicing').in, names, startFrom: 'now' }, { [mark]: 1 }, now)
  t.match(plan, { type: 'misnamed', message: /Add formerly: 'billing'/ })
})
