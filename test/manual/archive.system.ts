// Follows the pages about the archive and the copy of the keys, with one node and a folder.
import t from 'tap'
import { damageIncrementWith } from './support/damage-archive.ts'
import { check, follow } from './support/follow.ts'
import { mentioned } from './support/mentioned.ts'
import { curl, openAccount, syncArchive } from './support/node-api.ts'
import { blockWith, stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'
import { createBankProject } from './support/prose.ts'

t.setTimeout(900_000)

const backups = 'docs/operate/backups.md'
const start = blockWith(backups, '--keys-to').text.trim()

t.test(backups, async t => {
  const project = await createBankProject(t, backups)
  project.masks.push(/\d[\w. ]* ago/g)
  await project.succeed('mkdir /mnt/archive /mnt/keys')
  await follow(t, project, stepsOf(backups, 'Set up backups'))
  await check(t, project, 'npx glyn-node backup verify /mnt/backups/bank/*', { output: /\b1 event\b/ })
  await check(t, project, 'npx glyn-node status', {
    output: /^archive .*complete until .*^keys .*: copied .*^No problems\./ms,
  })

  await follow(t, project, stepsOf(backups, 'Rehearse a restore'))
  await check(t, project, mentioned(backups, 'queries --data-dir'), { output: /^balance +1 +running +0 /m })
  const state = mentioned(backups, 'state <type>').replace('<type> <id>', 'bank_account acc-1')
  await check(t, project, state, { output: /"status": "open"/ })
})

t.test('one node with an archive', async t => {
  const project = await createProject(t)
  project.masks.push(/\d[\w. ]* ago/g, /\d+ objects?/g, /byte \d+/g, /\d{10}-\d{10}(\.\d+)?/g)
  await project.succeed('mkdir /mnt/archive /mnt/keys && export GLYN_PARTITIONS=1')
  project.copy('config')
  project.copy('examples/erasure/config/aggregates/customer.ts', 'config/aggregates/customer.ts')

  await project.start(start)
  await syncArchive(project)

  await t.test('docs/runbooks/archive-faults.md#verify-and-repair-an-archive', async t => {
    // The writer checks the first and the newest object every minute, so the damage is in between.
    for (const id of ['acc-1', 'acc-2', 'acc-3']) {
      await openAccount(project, id)
      await syncArchive(project)
    }
    // This also completes the monthly verification, which could otherwise repair the damage before the command does.
    await project.succeed(`${curl('archive/repair')} -X POST`)
    await damageIncrementWith(project.adapt('/mnt/archive'), 'acc-2')
    await follow(t, project, stepsOf(t.name))
    await check(t, project, mentioned(t.name, 'backup verify').replace('<url>', 'file:///mnt/archive'))
  })

  await t.test('docs/operate/archive.md: Stopping a cluster', async t => {
    t.equal(await project.node().stop('SIGTERM'), 0)
    t.match(project.node().output(), blockWith('docs/operate/archive.md', 'copy is complete').text.trim())
  })

  await t.test('docs/operate/encryption-keys.md', async t => {
    const page = t.name
    await project.start(start)
    const register = { command: 'Register', data: { name: 'Ann', email: 'ann@example.org' } }
    await project.succeed(curl('aggregates/customer/4711/commands', register))
    await syncArchive(project)
    await follow(t, project, stepsOf(page, 'Check the copy'))

    await project.node().stop()
    await project.succeed('rm -r data')
    const restored = await project.succeed('npx glyn-node restore file:///mnt/archive --data-dir data')
    await project.start(/^start it with: (.*)/m.exec(restored)?.[1] ?? '')
    await check(t, project, mentioned(page, 'archive sync'))
    project.replace('0199f0c1-7b7e-7c4c-9d5e-2b1f6a3c8d01', /--cluster (\S+)/.exec(restored)?.[1] ?? '')
    await follow(t, project, stepsOf(page, 'Delete the keys of the old cluster'))
    await check(t, project, curl('aggregates/customer/4711'), { output: /"name":"Ann"/ })
  })
})
