// `given` decides the unique values of a group as a node does.
import t from 'tap'
import type { AnyAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { given } from '../../../src/testing/index.ts'
import { assign, club, member, set } from './club.ts'

const x = { id: 'x' }
const changed = { type: 'Changed', data: {} } as const
const has = (...emails: string[]) => [{ type: 'WasSet', data: { emails } }] as const
const withAnn = given(club).and(member, 'x/ann', has('ann'))

t.test('a value that another aggregate holds rejects the whole command', async t => {
  t.doesNotThrow(() =>
    withAnn
      .when(assign({ bob: ['bob'], cy: ['cy'] }), { ...x, taken: ['email:cy'] })
      .thenIn(member, 'x/bob', [])
      .thenRejected('claimed')
      .when(assign({ bob: ['ann'] }), x)
      .thenRejected('claimed')
      .when(assign({ bob: ['bob'] }), x)
      .then(changed)
      .when(assign({ cy: ['bob'] }), x)
      .thenRejected('claimed'),
  )
  t.doesNotThrow(() =>
    given(member).and(member, 'a/ann', has('ann')).when(set('ann')).thenRejected('claimed'),
  )
})

t.test('the members of one command cannot share or move a value', async t => {
  t.doesNotThrow(() =>
    withAnn
      .when(assign({ bob: ['same'], cy: ['same'] }), x)
      .thenRejected('claimed')
      .when(assign({ bob: ['bob', 'bob'] }), x)
      .thenRejected('claimed')
      .when(assign({ ann: [], bob: ['ann'] }), x)
      .thenFails('AGGREGATE_FAILED')
      .when(assign({ ann: [] }), x)
      .then(changed)
      .when(assign({ bob: ['ann'] }), x)
      .then(changed),
  )
})

t.test('the addressed aggregate counts as a member', async t => {
  const claiming: AnyAggregate = {
    ...club,
    claims: state => [`email:${(state as typeof club.emptyState).changes}`],
  }
  const once = given(claiming, [changed]).and(member, 'x/ann')
  t.doesNotThrow(() => once.when(assign({ ann: ['2'] }), x).thenRejected('claimed'))
  t.doesNotThrow(() => once.when(assign({ ann: ['1'] }), x).thenFails('AGGREGATE_FAILED'))
})
