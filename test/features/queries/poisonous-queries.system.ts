// G6: poison at load, in init, in handle and in answer. Each says clearly what is wrong, and neither commands nor the other
// queries feel it.
import t from 'tap'
import type { QueryStatus } from '../../../src/readers/query/query.ts'
import { eventually } from '../../support/eventually.ts'
import { startQueryNode } from '../../support/query-node.ts'

const counting = (name: string, { init = '', handle = '', settings = '' } = {}): string => `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: '${name}',
  ${settings}
  init(db) {
    db.exec('create table if not exists seen (id text primary key, times integer not null)')
    ${init}
  },
  handle(id, events, { db }) {
    for (const event of events) {
      if (event.type === 'Poisoned') { ${handle} }
      db.prepare('insert into seen values (?, 1) on conflict do update set times = times + 1').run(event.id)
    }
  },
  answer: {
    times: db => db.prepare('select count(*) as ids, coalesce(sum(times), 0) as times from seen').get(),
    poison: () => { throw new Error('no answer to this') },
    big: () => 1n,
  },
})
`

const poisonous: Readonly<Record<string, string>> = {
  'at-load.ts': `throw new Error('poison at load')`,
  'no-syntax.ts': 'export default (((',
  'no-query.ts': 'export default 42',
  'in-init.ts': counting('in-init', { init: `throw new Error('poison in init')` }),
  'retries.ts': counting('retries', { handle: `throw new Error('poison in handle')` }),
  'stops.ts': counting('stops', {
    handle: `throw new Error('poison that stops')`,
    settings: `onError: 'stop',`,
  }),
  'parks.ts': counting('parks', {
    handle: `throw new Error('poison that is parked')`,
    settings: `onError: 'park', attempts: 2,`,
  }),
  'exits.ts': counting('exits', { handle: 'process.exit(9)', settings: `onError: 'park', attempts: 1,` }),
}

const expected: Readonly<Record<string, { readonly state: RegExp; readonly why: RegExp }>> = {
  'at-load': { state: /failed/, why: /at-load\.ts: poison at load/ },
  'no-syntax': { state: /failed/, why: /no-syntax\.ts: syntax error at line 1/ },
  'no-query': { state: /failed/, why: /no-query\.ts: the default export is not a valid query: .*is 42/ },
  'in-init': { state: /failed/, why: /poison in init/ },
  retries: { state: /retrying/, why: /^poison in handle$/ },
  stops: { state: /stopped/, why: /^poison that stops$/ },
  parks: { state: /running/, why: /^poison that is parked$/ },
  exits: { state: /running/, why: /exited with code 9/ },
}

const parking: readonly string[] = ['parks', 'exits']

t.test('poison in queries', { timeout: 240_000 }, async t => {
  const { node } = await startQueryNode(t, { ...poisonous, 'good.ts': counting('good') })
  let commands = 0
  const pay = async (type: string): Promise<string> => {
    const outcome = await node.execute(
      'till',
      `till-${commands % 7}`,
      { type, data: {} },
      { timeoutMs: 60_000 },
    )
    if (outcome.type !== 'accepted') throw new Error(outcome.message)
    commands += 1
    return outcome.token
  }
  for (let i = 0; i < 20; i += 1) await pay('Pay')
  await pay('Poison')
  let isOver = false
  const working = (async () => {
    while (!isOver) {
      const token = await pay('Pay')
      const due = commands
      const answer = (await node.query('good', 'times', {}, { after: token, timeoutMs: 60_000 })) as {
        readonly ids: number
        readonly times: number
      }
      if (answer.ids !== answer.times) t.fail(`good counted ${answer.times} for ${answer.ids} events`)
      if (answer.ids > due) t.fail(`good has seen ${answer.ids} events of ${due}`)
      await new Promise(resolve => setTimeout(resolve, 20))
    }
  })()

  let statuses: readonly QueryStatus[] = []
  const isAsExpected = (status: QueryStatus): boolean => {
    const wanted = expected[status.name]
    if (wanted === undefined) return status.name === 'good'
    if (parking.includes(status.name) && status.parked !== 1) return false
    return wanted.state.test(status.state) && wanted.why.test(status.lastError?.message ?? '')
  }
  await eventually(
    async () => {
      statuses = (await node.status()).queries
      return statuses.length === Object.keys(poisonous).length + 1 && statuses.every(isAsExpected)
    },
    () =>
      JSON.stringify(
        statuses.filter(status => !isAsExpected(status)),
        null,
        1,
      ),
    120_000,
  )
  for (const name of parking) {
    t.match(await node.queries.parked(name), { counts: { failed: 1 } }, name)
  }

  const [wrong, big] = await Promise.all([
    node.query('good', 'poison', {}).catch(String),
    node.query('good', 'big', {}).catch(String),
  ])
  t.match(wrong, 'query good: poison threw: no answer to this')
  t.match(big, /query good: big threw: answer is a bigint; allowed: JSON/)

  await eventually(
    () => commands > 30,
    () => `commands go on: ${commands}`,
  )
  isOver = true
  await working
  const named = Object.entries(expected).filter(([name]) => !parking.includes(name))
  let problems = ''
  // One that did not load is loaded again now and then, and is no problem for that moment.
  const unnamed = (): string[] =>
    named
      .filter(
        ([name, { why }]) =>
          !problems.includes(name) || !new RegExp(why.source.replaceAll(/[\^$]/g, '')).test(problems),
      )
      .map(([name]) => name)
  await eventually(
    async () => {
      problems = (await node.status()).problems.join('\n')
      return unnamed().length === 0
    },
    () => `the problems of the node name ${unnamed().join()}, and why: ${problems}`,
  )
})
