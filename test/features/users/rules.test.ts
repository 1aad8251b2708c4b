// The definition of users, and what its grants cover. `givenUser` runs the same code as a node.
import t from 'tap'
import { z } from 'zod'
import { applyRules, findSelectedTypes } from '../../../src/features/users/index.ts'
import { defineUsers, type UsersDefinition } from '../../../src/index.ts'
import { given } from '../../../src/testing/given.ts'
import { givenUser } from '../../../src/testing/given-user.ts'
import { ann, bob, desk, rules, ticket } from './help-desk.ts'

/** A user whose claim `org` has any value, because the schema lets everything pass. */
const userWith = (org: unknown, may: UsersDefinition['may']) =>
  givenUser({ jwt: rules.jwt, claims: z.object({ org: z.any().optional() }), may }, { sub: 'ann', org })

const within: UsersDefinition['may'] = ({ org }, allow) => [allow.load(ticket, { within: org })]
const exact: UsersDefinition['may'] = ({ org }, allow) => [allow.load(ticket, org)]

t.test('the assertions pass and fail', async t => {
  givenUser(rules, bob)
    .may.execute(ticket, 'acme/1', 'Open')
    .may.load('ticket', 'acme/1')
    .may.query(desk, 'list', { org: 'acme' })
    .mayNot.execute(ticket, 'acme/1', 'Purge')
    .mayNot.events(ticket, 'acme/1')
    .mayNot.query(desk, 'list', { org: 'globex' })
  const user = givenUser(rules, ann)
  t.throws(() => user.mayNot.events(ticket, 'acme/1'), {
    message: 'ann may read the events of ticket/acme/1',
  })
  t.throws(() => user.may.execute(ticket, 'globex/1', 'Open'), {
    message: 'ann may not send Open to ticket/globex/1',
  })
  t.throws(() => user.may.query(desk, 'dropping', { org: 'acme' }), /because the answer receives \{\}/)
  t.throws(() => user.may.query(desk, 'list', { org: 'acme', page: 'x' }), { code: 'INVALID_ARGUMENT' })
  t.throws(() => givenUser(rules, { ...ann, role: 'guest' }), { code: 'FORBIDDEN', message: /role/ })
})

t.test('an aggregate test passes a user to handle', async t => {
  const written = { type: 'Written', data: { text: '', user: givenUser(rules, ann).user } }
  const edit = { type: 'Edit', data: {} }
  given(ticket, [written])
    .when(edit, { user: givenUser(rules, ann).user })
    .then(written)
  given(ticket, [written])
    .when(edit, { user: { subject: 'bob' } })
    .thenRejected('not_author')
  t.throws(() => given(ticket, [written]).when(edit).then(written), /not_author/)
})

t.test('claims are data', async t => {
  const covered = (org: unknown, may: UsersDefinition['may']): string[] =>
    ['acme', 'acme/1', 'acme/1/2', 'acme2/17', '*', '*/1', '/1', '7/1', 'undefined/1', 'a b/1'].filter(id => {
      try {
        return Boolean(userWith(org, may).may.load(ticket, id))
      } catch (error) {
        if (error.name !== 'AssertionError') throw error
        return false
      }
    })
  t.same(covered('acme', within), ['acme/1', 'acme/1/2'])
  t.same(covered('*', within), ['*/1'])
  t.same(covered('a b', within), ['a b/1'])
  for (const org of ['acme/1', 'ac*', '', undefined, null, 7, ['acme'], {}])
    t.same(covered(org, within), [], `within ${JSON.stringify(org)}`)
  t.same(covered('acme', exact), ['acme'])
  t.same(covered('*', exact), ['*'])
  for (const org of ['acme/*', '', undefined, null, 7, ['acme'], {}])
    t.same(covered(org, exact), [], `exactly ${JSON.stringify(org)}`)
  t.equal(covered('', (_user, allow) => [allow.load(ticket, allow.anyId)]).length, 10)
})

t.test('a missing or empty value frees no parameter', async t => {
  for (const org of [undefined, null, '', {}, []]) {
    for (const parameters of [{}, { org }, { org: 'acme' }]) {
      userWith(org, (user, allow) => [allow.query(desk, 'raw', { org: user.org })]).mayNot.query(
        desk,
        'raw',
        parameters,
      )
      userWith(org, (user, allow) => [allow.query(desk, 'raw', user.org)]).mayNot.query(
        desk,
        'raw',
        parameters,
      )
    }
    t.pass(JSON.stringify(org) ?? 'undefined')
  }
  userWith('', (_user, allow) => [allow.query(desk, 'raw')]).may.query(desk, 'raw', { org: 'acme' })
})

t.test(
  'fixed parameters are an object of strings, numbers and booleans, and all must be present',
  async t => {
    const fixing = fixed => userWith('', (_user, allow) => [allow.query(desk, 'raw', fixed)])
    const fixed = { org: 'acme', floor: 0, isPrivate: false }
    t.ok(fixing(fixed).may.query(desk, 'raw', fixed))
    t.ok(fixing(fixed).mayNot.query(desk, 'raw', { ...fixed, isPrivate: true }))
    t.ok(fixing({ ...fixed, org: undefined }).mayNot.query(desk, 'raw', fixed))
    for (const other of ['a', ['a']]) t.ok(fixing(other).mayNot.query(desk, 'raw', { 0: 'a' }))
  },
)

t.test('a selector checks the tenant that a call names, and its condition must be synchronous', async t => {
  const where = condition =>
    userWith('', (_user, allow) => [
      allow.load('org', allow.idsWhere('org', condition)),
      allow.events(ticket, { within: allow.idsWhere('org', condition) }),
      allow.query(desk, 'list', { org: allow.idsWhere('org', condition) }),
    ]).withState('org', 'acme', {})
  const user = where(() => true)
  user.may.load('org', 'acme').mayNot.load('org', 'acme/1').mayNot.load('org', 'globex')
  user.may.events(ticket, 'acme/1').mayNot.events(ticket, 'acme').mayNot.load(ticket, 'acme/1')
  user.may.query(desk, 'list', { org: 'acme' }).mayNot.query(desk, 'list', { org: 'globex' })
  t.throws(() => user.may.query(desk, 'list', { org: 'a\nb' }), /the id of the tenant is/)
  const promising = where(async () => true)
  t.throws(() => promising.may.load('org', 'acme'), /the condition on org failed: it returned a promise/)
  t.ok(promising.mayNot.events('org', 'acme'), 'the conditions of other grants do not run')
})

t.test('the selected aggregates are found without a user, even if may then fails', async t => {
  const may = (user, allow) => [
    [ticket, 'org', 'org'].map(aggregate =>
      allow.load(
        aggregate,
        allow.idsWhere(aggregate, () => true),
      ),
    ),
    user.teams.map(String),
  ]
  t.strictSame(findSelectedTypes({ ...rules, may }), ['ticket', 'org'])
})

t.test('an asynchronous schema of the claims refuses the user', async t => {
  const claims = z.object({}).refine(async () => false)
  t.throws(() => givenUser({ ...rules, claims }, ann), { code: 'PLUGIN_FAILED', message: /is asynchronous/ })
})

t.test('a definition may have lists, a type, each kind of public key, and undefined limits', async t => {
  const jwks = { keys: ['RSA', 'EC', 'OKP'].map(kty => ({ kty })) }
  const jwt = { issuer: 'shop', audience: ['a', 'b'], algorithms: ['PS512', 'EdDSA'], type: 'at+jwt', jwks }
  t.doesNotThrow(() => defineUsers({ ...rules, jwt, limits: { burst: undefined, watches: 1 } }))
})

t.test('a grant whose claim is missing yields no permission at all', async t => {
  for (const may of [within, exact]) t.strictSame(applyRules({ may }, { sub: 'ann' }).possibleRights, [])
})

t.test('a mistake in may refuses the user', async t => {
  const mistakes: [UsersDefinition['may'], RegExp][] = [
    [async () => [], /returned a promise/],
    [() => undefined, /allowed: a list of grants/],
    [() => ['*'], /its list has "\*"/],
    [() => [{ '~grant': true, permissions: [{ verb: '*', patterns: [] }] }], /its list has/],
    [(_user, allow) => [allow.execute(ticket, 'acme')], /the commands of allow.execute/],
    [(_user, allow) => [allow.execute(ticket, 'acme', ['glyn.Claim'])], /a command of allow.execute/],
    [(_user, allow) => [allow.events('glyn.controller', 'cluster')], /the aggregate of allow.events/],
    [(_user, allow) => Array.from({ length: 1001 }, () => allow.load(ticket, 'a')), /allowed: 1000/],
    [(_user, allow) => [allow.query(desk, '')], /the question of allow.query is ""/],
    [(_user, allow) => [allow.load(undefined, 'a')], /the aggregate of allow.load is undefined/],
    [(_user, allow) => [allow.idsWhere(ticket, true)], /the condition of allow.idsWhere is true/],
    [user => user.missing.field, /may failed: Cannot read.*rules.test.ts/],
  ]
  for (const [may, message] of mistakes)
    t.throws(() => userWith('acme', may), { code: 'PLUGIN_FAILED', message })
})

t.test('an unsafe or misspelt definition is refused', async t => {
  const jwt = (fields: object) => ({ jwt: { ...rules.jwt, ...fields } })
  const mistakes: [object, RegExp][] = [
    [jwt({ audience: undefined }), /jwt.audience/],
    [jwt({ audience: [] }), /jwt.audience/],
    [jwt({ issuer: '', jwks: 'https://login.example.org/keys' }), /jwt.issuer/],
    [jwt({ issuer: 'http://login.example.org' }), /an https URL/],
    [jwt({ jwks: 'http://login.example.org/keys' }), /jwt.jwks/],
    [jwt({ jwks: 'https://ann@login.example.org/keys' }), /jwt.jwks/],
    [jwt({ jwks: 'https://:hunter2@login.example.org/keys' }), /jwt.jwks/],
    [jwt({ jwks: { keys: [{ kty: 'oct', k: 'hunter2' }] } }), /^(?!.*hunter2).*no private or secret/],
    [jwt({ jwks: { keys: [{ kty: 'EC', d: 'hunter2' }] } }), /^(?!.*hunter2).*no private or secret/],
    [jwt({ algorithms: ['HS256'] }), /jwt.algorithms/],
    [jwt({ algorithms: ['none'] }), /jwt.algorithms/],
    [jwt({ algorithm: 'ES256' }), /jwt has "algorithm"; allowed: /],
    [jwt({ algorithms: [['ES256']] }), /jwt.algorithms/],
    [jwt({ algorithms: 'ES256' }), /jwt.algorithms/],
    [jwt({ audience: ['desk', 7] }), /jwt.audience/],
    [jwt({ issuer: 'ftp://localhost' }), /an https URL/],
    [jwt({ jwks: ['https://login.example.org/keys'] }), /jwt.jwks/],
    [jwt({ jwks: { keys: ['a PEM file'] } }), /jwt.jwks/],
    [jwt({ jwks: { keys: [null] } }), /jwt.jwks/],
    [jwt({ type: '' }), /jwt.type is ""/],
    ...[null, [], 5].map(limits => [{ limits }, /limits is .*allowed: an object with/]),
    ...[1.5, '5'].map(burst => [{ limits: { burst } }, /limits.burst is .*a whole number/]),
    ...[[':'], 'a'].map(separator => [{ separator }, /separator is/]),
    [{ origins: 'https://app.example.org' }, /origins is .*a list/],
    [{ origins: [undefined] }, /origins is .*a list/],
    [{ claims: { org: z.string() } }, /claims is .*a schema/],
    [{ may: [] }, /may is/],
    [{ origins: ['https://*.example.org'] }, /origins/],
    [{ origins: ['https://app.example.org/'] }, /origins/],
    [{ limits: { watches: 0 } }, /limits.watches/],
    [{ limits: { rate: 5 } }, /limits has "rate"/],
  ]
  for (const [fields, message] of mistakes)
    t.throws(
      () => defineUsers({ ...rules, ...fields }),
      { code: 'INVALID_ARGUMENT', message },
      String(message),
    )
})
