// The pages about aggregates and their history.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { createGuideProject, followGuide } from './support/guide.ts'
import { mentioned } from './support/mentioned.ts'
import { blocksOf, blockWith, stepsOf, stepsOutside } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('docs/build/aggregates.md', async t => {
  const page = t.name
  const project = await createProject(t)
  const file = 'config/aggregates/bank-account.ts'
  await follow(t, project, stepsOf(page), {
    'glyn-node dev': {
      before: () => project.save(file, project.read(file).replace('snapshotEvery: 100', 'snapshotEvery: 1')),
    },
  })

  await project.succeed('npx glyn-node send-command bank_account acc-1 OpenAccount')
  await check(t, project, mentioned(page, 'snapshot bank_account'), { output: /sequence 1.*"balance"/s })
  const rebuild = mentioned(page, 'snapshot rebuild')
  await check(t, project, rebuild, { output: /rebuilt, no differences/ })
  await check(t, project, `${rebuild} acc-1`, { output: '1 snapshot rebuilt, no differences' })
})

t.test('the pages with aggregate types of their own, on one node', async t => {
  const project = await createGuideProject(t)
  project.copy('examples/erasure/config', 'config')
  const steps = [
    'docs/build/unique-values.md',
    'docs/build/groups.md',
    'docs/build/retention.md',
    'docs/build/erasure.md',
  ].flatMap(page => stepsOf(page))
  await followGuide(
    t,
    project,
    [...steps.filter(step => 'file' in step), ...steps.filter(step => 'command' in step)],
    {
      'delete parcel': { after: output => t.match(output, /can remain.*glyn\.db.*backups/s) },
    },
  )
  await check(t, project, `${mentioned('docs/build/erasure.md', 'forget customer')} --yes`, {
    output: /customer-4711 is forgotten.*cannot erase.*logs/s,
  })
  await check(t, project, 'npx glyn-node query names all', {
    output: 'id name plan 4711 Former customer gold',
  })
})

t.test('docs/build/the-past.md', async t => followGuide(t, await createGuideProject(t), stepsOf(t.name)))

t.test('docs/build/event-versions.md', async t => {
  const page = t.name
  const project = await createGuideProject(t)
  // new-field.system.ts follows that section on a cluster.
  await followGuide(t, project, stepsOutside(page, 'Add a field'))
  const [euros, cents] = blocksOf(page).filter(({ language }) => language === 'ts')
  if (euros === undefined || cents === undefined)
    throw new Error('The page must show two versions of the file.')
  async function deploy(text: string): Promise<void> {
    await project.node().stop()
    project.save('config/aggregates/account.ts', text)
    await project.start('npx glyn-node start')
  }
  const deposit = 'npx glyn-node send-command account acc-1 Deposit amount:=4'
  await check(t, project, deposit, { output: /2 Deposited \{"cents":400\}/ })

  await t.test('the old file quarantines only the aggregate that has a newer event', async t => {
    await deploy(euros.text)
    await check(t, project, deposit, { output: blockWith(page, 'is quarantined').text })
    await check(t, project, deposit.replace('acc-1', 'acc-2'))
    for (const command of ['status', 'explain account acc-1'])
      await check(t, project, `npx glyn-node ${command}`, { output: /quarantine/i, exitCode: [0, 1] })
    await check(t, project, 'npx glyn-node doctor', { exitCode: 1 })
  })

  await t.test('the new file ends the quarantine', async t => {
    await deploy(cents.text)
    await check(t, project, deposit)
    await check(t, project, 'npx glyn-node state account acc-1 --at 2', { output: /"cents": 700/ })
    // `doctor` fails on any problem in `status`, and a busy machine can cause a temporary one.
    await check(t, project, 'npx glyn-node doctor --deep', { poll: true })
  })
})

t.test('docs/start/designing-an-application.md', async t => {
  const project = await createProject(t)
  await follow(t, project, stepsOf(t.name))
  await check(t, project, 'npx glyn-node state account ann', { output: /"cents": 700/ })
  await check(t, project, 'npx glyn-node processes', { output: /^transfer: 2 finished$/m })
})
