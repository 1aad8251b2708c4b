// Follows the page about workflows, and the claims desk.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { createGuideProject, followGuide } from './support/guide.ts'
import { mentioned } from './support/mentioned.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'
import { quotedIn } from './support/prose.ts'

t.setTimeout(900_000)

t.test('docs/build/workflows.md', async t => {
  const page = t.name
  const project = await createGuideProject(t)
  // The page has no workflow of its own, so its commands are tried on that of the README.
  await followGuide(t, project, stepsOf('README.md', 'Add a workflow'))
  const aboutRun = (fragment: string) =>
    mentioned(page, fragment).replace('<name> <run>', 'unused-accounts acc-2')
  await check(t, project, aboutRun('state glyn.process'), { output: /"waitingFor": \[\s*"Cust/ })

  const file = 'config/processes/unused-accounts.ts'
  const source = project.read(file)
  await project.succeed('cp -R config deployed')
  const step = "await flow.step('greet', () => {})\n"
  project.save(file, source.replace('const deposit', `${step}const deposit`))
  await check(t, project, 'npx glyn-node check --against deployed', {
    output: /would stop 1 running run, for example acc-2: .*"greet"/,
    exitCode: 1,
  })
  await project.succeed('npx glyn-node send-command bank_account acc-2 DepositMoney amount:=1')
  await check(t, project, 'npx glyn-node status', {
    output: /run acc-2 of workflow unused-accounts is stopped/,
    exitCode: [0, 1],
  })

  const versioned = source
    .replace('const deposit', `if (flow.version >= 2) ${step}const deposit`)
    .replace('startOn', 'version: 2, startOn')
  project.save(file, versioned)
  await check(t, project, aboutRun('processes wait'), { output: /finished/, poll: true })
})

t.test('examples/claims/README.md', async t => {
  const page = t.name
  const project = await createProject(t)
  project.copy('examples/claims')
  // The example deletes its data directory only when it exits normally, so it must be inside the project.
  await project.succeed('export TMPDIR="$PWD"')
  await follow(t, project, stepsOf(page), {
    'start.ts': {
      background: true,
      masks: [/\S*\/claims-\w+/g],
      after: output => project.replace('/tmp/claims-CBwCGZ', /GLYN_DATA_DIR=(\S+)/.exec(output)?.[1] ?? ''),
    },
    'forget p-1': {
      before: () =>
        check(t, project, quotedIn(page, 'npx glyn-node story claim c-1'), {
          output: /Submitted.*settle +step \S+: done after.*Paid/s,
        }),
    },
    '--test': { output: /^ℹ pass 7$/m, timeoutMs: 600_000 },
  })
  t.equal(await project.job('start.ts').stop(), 0)
})
