// The pages about export, import and backup files.
import t from 'tap'
import { clientOf } from './support/client.ts'
import { follow } from './support/follow.ts'
import { blocksOf, stepsIn, stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

const hash = /sha256-sum:[\da-f]{64}/g

t.test('docs/connect/import-and-export.md', async t => {
  const project = await createProject(t)
  project.copy('config')
  await Promise.all(['npx glyn-node start', 'npx glyn-node start --data-dir new'].map(project.start))
  const client = clientOf(t, project)
  await client.execute('bank_account', 'acc-1', { type: 'OpenAccount', data: {} })
  await client.execute('bank_account', 'acc-1', { type: 'DepositMoney', data: { amount: 100 } })

  const hashes: string[] = []
  const steps = [
    ...stepsOf(t.name, 'Export and import'),
    ...stepsOf('docs/operate/backups.md', 'Backup files'),
  ]
  await follow(t, project, steps, {
    'glyn-node': { masks: [hash], after: output => hashes.push(...(output.match(hash) ?? [])) },
    'glyn-node restore': {
      output: /start it with: npx glyn-node start --topic bank_events --data-dir restored/,
    },
  })
  t.ok(hashes.length >= 4)
  t.equal(new Set(hashes).size, 1, 'the export, the import and the backup print the same hash')
  await project.start('npx glyn-node start --topic bank_events --data-dir restored')
  for (const copy of ['new', 'restored']) {
    const account = await clientOf(t, project, copy).loadAggregate('bank_account', 'acc-1')
    t.match(account, { sequence: 2, state: { balance: 100 } }, copy)
  }

  await follow(t, project, stepsOf('proto/README.md', 'CloudEvents'))
  t.match(project.read('bank.cloudevents'), /^\{"specversion":"1\.0","id":"bank_account\/acc-1\/1"/m)

  const records = blocksOf('docs/connect/import-and-export.md', 'Records of your own')
  await follow(t, project, stepsIn(records.filter(({ headings }) => !headings.includes('Map columns'))))
  t.match(await client.loadEvents('bank_account', 'old-1'), [
    { type: 'AccountOpened', time: '2019-03-01T00:00:00.000Z' },
    { type: 'CustomerDepositedCash', time: '2020-01-01T07:30:00.000Z', data: { amount: 100, balance: 100 } },
  ])
})

t.test(
  'docs/connect/import-and-export.md#sql-over-the-history, after the import that it starts from',
  async t => {
    const project = await createProject(t)
    project.copy('config')
    await project.start('npx glyn-node start')
    await follow(t, project, stepsOf('docs/connect/import-and-export.md', 'Map columns'))
    // The token lists every partition that has entries.
    await follow(t, project, stepsOf('docs/connect/import-and-export.md#sql-over-the-history'), {
      export: { masks: [/^token .*/gm] },
    })
  },
)
