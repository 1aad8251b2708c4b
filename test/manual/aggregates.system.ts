// The pages about aggregates and their history, each from an empty project.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { blocksOutside, stepsIn, stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('docs/build/retention.md', async t => follow(t, await createProject(t), stepsOf(t.name)))

t.test('docs/build/aggregates.md', async t => {
  const project = await createProject(t)
  await follow(t, project, stepsOf(t.name))
  await check(t, project, 'npx glyn-node snapshot rebuild meter m-1')
})

t.test('docs/build/changing-an-application.md', async t => {
  const project = await createProject(t)
  const blocks = blocksOutside(t.name, 'Rename, correct and backfill')
  await follow(t, project, stepsIn(blocks))
  const [euros, cents] = blocks.filter(({ language }) => language === 'ts')
  const start = blocks.find(({ language }) => language === 'sh')
  const error = blocks.find(({ language }) => language === 'text')
  if (euros === undefined || cents === undefined || start === undefined || error === undefined)
    throw new Error('The page must show two versions of the file, and the error of a quarantine.')

  await t.test('the old file quarantines only the aggregate that has a newer event', async t => {
    await follow(t, project, stepsIn([euros, start]))
    await check(t, project, 'npx glyn-node send-command account acc-1 Deposit amount:=5', {
      output: error.text,
    })
    await check(t, project, 'npx glyn-node send-command account acc-2 Deposit amount:=5')
    for (const command of ['status', 'explain account acc-1'])
      await check(t, project, `npx glyn-node ${command}`, { output: /quarantine/i, exitCode: [0, 1] })
    await check(t, project, 'npx glyn-node doctor', { exitCode: 1 })
  })

  await t.test('the new file ends the quarantine', async t => {
    await follow(t, project, stepsIn([cents, start]))
    await check(t, project, 'npx glyn-node send-command account acc-1 Deposit amount:=5')
    // `doctor` fails on any problem in `status`, and a busy machine can cause a temporary one.
    await check(t, project, 'npx glyn-node doctor --deep', { poll: true })
  })
})

t.test('docs/start/designing-an-application.md', async t => {
  const project = await createProject(t)
  await follow(t, project, stepsOf(t.name), { 'zenith/zoe': { exitCode: 2 } })
  await check(t, project, 'npx glyn-node state account ann', { output: /"cents": 700/ })
  await check(t, project, 'npx glyn-node processes', { output: /^transfer: .*2 ended/m })
})

t.test('docs/build/erasure.md', async t => {
  const project = await createProject(t)
  project.copy('examples/erasure')
  await follow(t, project, stepsOf('docs/build/erasure.md'))
})
