// The pages about export, import and backup files.
import t from 'tap'
import { clientOf } from './support/client.ts'
import { check, follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'
import { createBankProject, quotedIn } from './support/prose.ts'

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
  const steps = [...stepsOf(t.name), ...stepsOf('docs/operate/backups.md', 'Backup files')]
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
})

t.test('docs/connect/import-records.md', async t => {
  const project = await createBankProject(t, t.name)
  await project.start(quotedIn(t.name, 'npx glyn-node dev'))
  await follow(t, project, stepsOf(t.name))
  const client = clientOf(t, project)
  t.match(await client.loadEvents('bank_account', 'acc-1'), [
    { type: 'AccountOpened', time: '2026-01-05T00:00:00.000Z' },
    { type: 'CustomerDepositedCash', time: '2026-01-05T09:00:00.000Z', data: { amount: 100, balance: 100 } },
    { type: 'CustomerDepositedCash', time: '2026-02-02T09:30:00.000Z', data: { amount: 250, balance: 350 } },
  ])

  await follow(t, project, stepsOf('docs/connect/history-sql.md'))
  const statement = 'select sequence, event_type from events where aggregate_id = :id order by sequence'
  await check(t, project, `npx glyn-node sql --events "${statement}" id=acc-2 --csv`, {
    output: 'sequence,event_type 1,AccountOpened 2,CustomerDepositedCash',
  })

  t.comment('The page only checks the mapped file. Without --check, the same command imports it.')
  project.replace(' --check', '')
  await follow(t, project, stepsOf(t.name, 'Map columns'), { '--column': { output: /2 events written/ } })
  t.match(await client.loadAggregate('bank_account', 'acc-3'), { state: { balance: 1100.5 } })
})
