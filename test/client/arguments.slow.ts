// One table of good and bad arguments, against a node and every client.
import t from 'tap'
import { createClient } from '../../src/client/fetch/index.ts'
import { gather } from '../support/gather.ts'
import { connected, deposit, open, startNode } from './bank-node.ts'

const token = 'master'
const dataDirectory = t.testdir()
const http = { host: '127.0.0.1', port: 0, token }
const node = await startNode({ name: 'a', dataDirectory, control: true, http })
t.teardown(() => node.close())

/** These have always converted an id to text. */
const converting = {
  http: await connected(t, node.http, { token }),
  'http without batches': await connected(t, node.http, { token, batch: false }),
  socket: await connected(t, dataDirectory),
  fetch: createClient({ url: node.http, token }),
}
const callers = {
  node,
  mesh: await connected(t, node.addresses()[0]),
  'lazy mesh': await connected(t, node.addresses()[0], { lazy: true }),
  ...converting,
}

class AccountId {
  toString = () => 'from-a-class'
}
const mistakes = {
  undefined: undefined,
  null: null,
  NaN: Number.NaN,
  'an object': { id: 1 },
  'an object without a prototype': Object.create(null),
  'a promise': Promise.resolve('a'),
  'a list of objects': [{ id: 1 }],
  'a function': [() => 'a'][0],
  'a symbol': Symbol('a'),
}
const badIds = [...Object.values(mistakes), '', '\ud800']
const strings = ['plain', 'a/b c?%', 'NaN']
const convertible = [0, 7, 2n ** 64n, new AccountId()]

const type = 'bank_account'
/** Each call has valid arguments, and the first `names` of them are replaced in turn. */
const calls: [method: string, names: number, ...args: unknown[]][] = [
  ['execute', 3, type, 'a', open],
  ['loadAggregate', 2, type, 'a'],
  ['loadEvents', 2, type, 'a'],
  ['deleteAggregate', 2, type, 'a'],
  ['latestSnapshot', 2, type, 'a'],
  ['aggregateStats', 2, type, 'a'],
  ['explain', 2, type, 'a'],
  ['createEventsTicket', 2, type, 'a'],
  ['query', 2, 'rates', 'all', {}],
  ['watch', 2, 'rates', 'all', {}],
  ['createAnswerTicket', 2, 'rates', 'all', {}],
  ['forget', 1, 'subject'],
  ['find', 1, 'text'],
  ['consumers.create', 1, 'mailer', { from: 'start' }],
  ['consumers.remove', 1, 'mailer'],
]

/** Returns the aggregate id of the result, or the error's code. */
async function resultOf(call): Promise<string> {
  try {
    const result = await call()
    if (result?.[Symbol.asyncIterator]) for await (const _ of result) break
    return result?.aggregate?.id ?? 'a result'
  } catch (error) {
    return error.code ?? String(error)
  }
}

for (const id of [...strings, ...convertible]) await node.execute(type, `${id}`, open)

for (const [name, caller] of Object.entries(callers)) {
  await t.test(`${name} refuses every mistake in every name and id`, async t => {
    const wrong: string[] = []
    for (const [method, names, ...args] of calls) {
      const call = method.split('.').reduce((object, key) => object?.[key], caller)
      for (let index = 0; call !== undefined && index < names; index += 1)
        for (const [label, value] of Object.entries(mistakes)) {
          const result = await resultOf(() => call(...args.with(index, value)))
          if (result !== 'INVALID_ARGUMENT') wrong.push(`${method}, argument ${index}, ${label}: ${result}`)
        }
    }
    t.strictSame(wrong, [])
    await t.rejects(caller.execute(type, Number.NaN, open), { message: /^aggregate id is NaN; allowed: / })
  })

  await t.test(`${name} gives each id the same result singly and in a batch`, async t => {
    const sends = [...strings, ...badIds, ...convertible].map(
      id => () => caller.execute(type, id, deposit(1)),
    )
    const expected = [
      ...strings,
      ...badIds.map(() => 'INVALID_ARGUMENT'),
      ...convertible.map(id => (name in converting ? `${id}` : 'INVALID_ARGUMENT')),
    ]
    t.strictSame(await Array.fromAsync(sends, resultOf), expected)
    t.strictSame(await Promise.all(sends.map(resultOf)), expected)
  })
}

t.test('no mistake has created an aggregate or a consumer', async t => {
  const events = await gather(node.subscribe({ from: 'start', until: 'now' }))
  const ids = new Set(events.map(({ aggregate }) => aggregate.id))
  t.strictSame([...ids].sort(), [...strings, ...convertible].map(String).sort())
  t.strictSame(await node.consumers.list(), [])
})

t.test('a question that is no string does not fail later questions', async t => {
  await t.rejects(node.query('rates', 8n, {}), { code: 'UNKNOWN_QUESTION' })
  t.strictSame(await node.query('rates', 'all', {}), [])
})
