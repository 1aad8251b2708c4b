// Some code blocks are not whole programs. These tests supply the code around them.
import t from 'tap'
import { clientOf } from './support/client.ts'
import { check } from './support/follow.ts'
import { blocksOf, blockWith } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('the schedules and dates of docs/build/timers.md fire when the page says', async t => {
  const project = await createProject(t)
  const timers = blocksOf('docs/build/timers.md', 'Recurring schedules', 'After downtime', 'Time zones')
    .filter(({ language }) => language === 'ts')
    .flatMap(({ text }) => text.trim().split('\n'))
  // The test clock starts on Thursday, 1 January 2026. Berlin is one hour ahead of UTC in winter.
  const expected = [
    ['2026-01-01T00:15Z', 'feed', 'prices', 'Refresh'],
    ['2026-01-05T07:00Z', 'report', 'weekly', 'Make'],
    ['2026-01-31T18:00Z', 'invoice', 'acme', 'Close'],
    ['2026-01-01T07:00Z', 'room', '12', 'Wake'],
    ['2026-12-24T17:00Z', 'shop', 'berlin', 'Close'],
  ]
  t.equal(timers.length, expected.length)
  project.save(
    'timers.ts',
    `import { at, defineProcess, every, send } from 'glyn-node'
     import { eventsOf, givenProcess } from 'glyn-node/testing'
     const timers = [${timers.join(',\n')}]
     for (const [index, [due, aggregate, id, type]] of ${JSON.stringify(expected)}.entries()) {
       const definition = defineProcess({ name: 'timer', filter: {}, correlate: () => 'one', emptyState: {}, react: () => [timers[index]] })
       const started = givenProcess(definition, eventsOf('clock', 'one', [{ type: 'Started', data: {} }]))
       const minutes = (Date.parse(due) - Date.parse('2026-01-01')) / 60_000
       started.after(minutes - 1 + 'm').then([]).after('1m').then(send(aggregate, id, { type }))
       if (type === 'Wake') started.afterDowntime('8h').then([])
     }`,
  )
  await check(t, project, 'node timers.ts', { output: '' })
})

t.test('the client of docs/connect/browsers.md asks a query that it knows only by name', async t => {
  const project = await createProject(t)
  project.copy('config')
  await project.start('npx glyn-node start --http 127.0.0.1:8080')
  const node = clientOf(t, project)
  await node.execute('bank_account', 'acc-1', { type: 'OpenAccount', data: {} })
  project.save(
    'ask.ts',
    `const url = 'http://127.0.0.1:8080'
     const ticket = async ({ query, question, parameters }) =>
       (await createClient({ url }).createAnswerTicket(query, question, parameters)).ticket
     ${blockWith('docs/connect/browsers.md', 'createClient({ url, ticket })').text}
     console.log(account)`,
  )
  await check(t, project, 'node ask.ts', { output: "{ id: 'acc-1', amount: 0, status: 'open' }", poll: true })
})
