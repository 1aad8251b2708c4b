// What a right covers, and how it is written.
import t from 'tap'
import {
  type About,
  covers,
  formatNeed,
  knownRights,
  parseRights,
  type Verb,
  verbs,
} from '../../../src/core/access/rights.ts'

const may = (right: string, verb: Verb, about: About = {}, isPart = false): boolean =>
  covers(parseRights([right]), verb, { about, isPart })

t.test('a right covers what its words say, and nothing else', async t => {
  const deposit = { type: 'bank_account', id: 'acc-1', command: 'DepositMoney' }
  for (const right of [
    'execute bank_account/* DepositMoney',
    'execute bank_account/acc-1',
    'execute bank_account',
    'execute b*t/*-1 *Money',
    ' execute  */*  * ',
    'execute',
    '*',
  ])
    t.ok(may(right, 'execute', deposit), right)
  for (const right of [
    'execute bank_account/* WithDrawMoney',
    'execute bank_account/* Deposit',
    'execute bank_account/acc-10',
    'execute bank_account/acc',
    'execute bank',
    'execute *k*k*k/*',
    'load bank_account',
    'operate',
  ])
    t.notOk(may(right, 'execute', deposit), right)
  t.notOk(may('execute ab*ba', 'execute', { type: 'aba', id: 'x', command: 'X' }), 'no letter counts twice')
  t.ok(may('load order/eu/*', 'load', { type: 'order', id: 'eu/7' }), 'ids may have slashes')
  t.notOk(may('load */7', 'load', { type: 'order', id: 'eu/7' }), 'what stands for a type is none of the id')
  t.ok(may('query balance', 'query', { name: 'balance', question: 'get' }))
  t.notOk(may('query balance get', 'query', { name: 'balance', question: 'all' }))
})

t.test('who may operate sees how the cluster is, and nobody by that reads or erases data', async t => {
  t.ok(may('operate', 'status') && may('operate', 'metrics') && may('status', 'metrics'))
  t.notOk(may('metrics', 'status') || may('status', 'operate'))
  for (const verb of ['events', 'load', 'query', 'sql', 'forget', 'execute'] as const)
    t.notOk(may('operate', verb))
})

t.test('what is not known yet has to be allowed whatever it is, unless it is asked about later', async t => {
  t.notOk(may('events bank_account/*', 'events'))
  t.ok(may('events bank_account/*', 'events', {}, true))
  t.ok(may('events bank_account/*', 'events', { type: 'bank_account' }))
  t.notOk(may('events bank_account/a*', 'events', { type: 'bank_account' }))
  t.notOk(may('events bank_account/*', 'events', { type: 'customer' }, true))
})

t.test('what is no right is named, with all that there are', async t => {
  for (const right of [
    '',
    'exec bank_account',
    'metrics all',
    'query a b c',
    'execute /x',
    'execute a/',
    '* x',
    'toString',
  ])
    t.throws(
      () => parseRights([right]),
      {
        code: 'INVALID_ARGUMENT',
        message:
          /the permission is ".*"; allowed: execute <type>\/<id> <command>, .*query <name> <question>.*, or \* for everything/,
      },
      right,
    )
  t.strictSame(knownRights(['dance all', 'metrics']), parseRights(['metrics']), 'of a newer release')
})

t.test('the right that is missing can be given as it is written', async t => {
  t.equal(formatNeed('execute', { type: 'a', id: 'b', command: 'C' }), 'execute a/b C')
  t.equal(formatNeed('events', {}), 'events')
  t.equal(formatNeed('events', { type: 'a' }), 'events a/*')
  const about = { type: 'a', id: 'eu/7', command: 'Do', name: 'n', question: 'all' }
  for (const verb of Object.keys(verbs) as Verb[])
    t.ok(may(String(formatNeed(verb, about)), verb, about), verb)
  for (const [name, value] of [
    ['type', 'of/a'],
    ['type', '*'],
    ['id', 'a b'],
    ['id', 'a*'],
    ['command', ''],
    ['command', '*'],
  ] as const)
    t.equal(formatNeed('execute', { ...about, [name]: value }), null, `${name} ${JSON.stringify(value)}`)
})
