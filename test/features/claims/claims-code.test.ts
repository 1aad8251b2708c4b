// The hash that starts a replay covers the helpers of an aggregate, and not the directory of a release. Members compare it during a rollout.
import { join } from 'node:path'
import t from 'tap'
import { gatherAggregates } from '../../../src/aggregates/loaded-aggregates.ts'
import { codeOf, trackRollouts } from '../../../src/features/claims/claims-code.ts'

const account = `import { keyOf } from '../key-of.mjs'
export default { type: 'account', emptyState: {}, handle: () => [], apply: state => state, claims: state => [keyOf(state)] }`

const releaseWith = (rule: string) => ({
  aggregates: { 'account.mjs': account },
  'key-of.mjs': `export const keyOf = ({ email }) => ${rule}`,
})

t.test('an edit of a helper changes the hash, and another directory does not', async t => {
  const folder = t.testdir({
    a: releaseWith('email'),
    b: releaseWith('email'),
    c: releaseWith('email.toLowerCase()'),
  })
  const hashes = []
  for (const name of ['a', 'b', 'c']) {
    const { bindings } = await gatherAggregates({ configDirectory: join(folder, name), aggregates: [] })
    hashes.push(codeOf(bindings.get('account')))
  }
  const [first, moved, edited] = hashes
  t.same(moved, first)
  t.not(edited, first)
})

t.test('a member that is slow to answer still counts as running the code that it named', async t => {
  let reply: object = { failure: null, answer: { aggregateCode: 'new', verified: null } }
  const needs = {
    mesh: { onPeerChange() {} },
    members: { self: 'a', method: () => ({ tryOn: async () => reply }) },
    state: () => ({ nodes: new Map([['b', { peerId: 'b', name: 'b', role: 'full', state: 'active' }]]) }),
  }
  const rollouts = trackRollouts(needs, () => null, new AbortController().signal)
  async function survey() {
    await rollouts.survey('account', 'all')
    return rollouts.of('account', 'new')
  }
  const uniform = { isUniform: true, hasUnreachable: false }
  t.hasStrict(await survey(), uniform)
  reply = { failure: 'failed' }
  t.hasStrict(await survey(), uniform)
  reply = { failure: 'unreachable' }
  t.hasStrict(await survey(), { isUniform: true, hasUnreachable: true })
})
