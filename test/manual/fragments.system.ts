// Some code blocks are not whole programs. These tests supply the code around them.
import t from 'tap'
import { check } from './support/follow.ts'
import { blocksOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('the schedules and dates fire when their pages say', async t => {
  const project = await createProject(t)
  const timers = [
    ...blocksOf('docs/build/timers.md', 'Recurring schedules').slice(0, 1),
    ...blocksOf('docs/build/timers.md', 'After downtime'),
    ...blocksOf('docs/build/timers.md', 'Time zones'),
  ]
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
