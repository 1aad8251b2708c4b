// What a reload of the rules keeps and replaces, and what operators see of it.
import t from 'tap'
import { z } from 'zod'
import { createCurrentRules } from '../../../src/features/users/current-rules.ts'
import { identityProviderCheck, userRulesCheck } from '../../../src/features/users/health-checks.ts'
import { keyTimes } from '../../../src/features/users/key-set.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { recordLog } from './record-log.ts'

function start(fields) {
  const clock = createManualClock()
  const { log, logged } = recordLog()
  const fetched = []
  async function fetchKeys({ issuer }) {
    fetched.push(issuer)
    return [{ kid: issuer }]
  }
  const rules = createCurrentRules({ clock, log, fetchKeys, hasSubject: type => type === 'person' })
  const load = (issuer = 'first') =>
    rules.set({ type: 'loaded', definition: { jwt: { issuer }, may: () => [], ...fields } })
  load()
  const apply = (sub = 'ann') => rules.get().apply({ iss: 'first', sub })
  const findings = () => userRulesCheck.find({ self: 'a', users: rules.health() })
  return { clock, logged, fetched, rules, load, apply, findings }
}

t.test(
  'a reload keeps the keys of the same provider, and stops fetching those of a replaced one',
  async t => {
    const { clock, fetched, rules, load } = start()
    const keys = () => rules.get().verifier.keys
    await keys().refresh('jwt')
    rules.set({ type: 'failed', problem: 'a syntax error' })
    load()
    t.equal(keys().usable().size, 1)
    load('second')
    t.equal(keys().usable().size, 0)
    keys().begin()
    await clock.advance(keyTimes.refreshMs)
    t.same(fetched, ['first', 'second', 'second'])
  },
)

t.test('rules that do not load refuse every user, keep the origins, and are logged once', async t => {
  const origins = ['https://app.example.org']
  const { logged, rules, load, apply, findings } = start({ origins })
  for (const problem of ['a typo', 'a typo']) rules.set({ type: 'failed', problem })
  t.throws(apply, { code: 'UNAVAILABLE', message: 'every user is refused: a typo' })
  t.same(rules.origins(), origins)
  t.match(findings(), [{ id: 'a file', because: 'a typo' }])
  load()
  t.same(findings(), [])
  t.same(logged, ['error users: every user is refused: a typo {}', 'info users: the new rules are live {}'])
})

t.test('a failure of may is shown for 15 minutes or until a reload, and unfit claims are not', async t => {
  const { clock, logged, load, apply, findings } = start({
    claims: z.object({ sub: z.literal('ann') }),
    may: user => user.missing.field,
  })
  t.throws(() => apply('bob'), { code: 'FORBIDDEN' })
  t.same([findings(), logged], [[], []])
  for (const end of [() => clock.advance(1), load]) {
    t.throws(apply, { code: 'PLUGIN_FAILED' })
    await clock.advance(15 * 60_000 - 1)
    t.match(findings(), [{ id: 'a may', because: /may failed: Cannot read/ }])
    await end()
    t.same(findings(), [])
  }
  t.match(logged[0], /^error users: may failed.*"subject":"ann"/)
})

t.test('each version of the rules warns once of a condition on erasable events', async t => {
  const { logged, load, apply } = start({
    may: (_user, allow) => ['org', 'person'].map(type => allow.load(type, allow.idsWhere(type, Boolean))),
  })
  for (const step of [apply, apply, load, apply, apply]) step()
  t.same(logged.join().match(/(?<=reads the aggregate )\w+/g), ['person', 'person'])
})

t.test('a node without users has no findings about them', async t => {
  for (const check of [userRulesCheck, identityProviderCheck]) t.same(check.find({ self: 'a' }), [])
})
