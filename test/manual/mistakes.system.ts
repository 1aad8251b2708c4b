// Follows the pages about mistakes in application code, and how glyn-node reports them.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { blockWith, stepsOf, stepsOutside } from './support/page.ts'
import { createProject } from './support/project.ts'
import { quotedIn } from './support/prose.ts'

t.setTimeout(900_000)

const socket = 'curl -s --unix-socket data/control.sock'

t.test('docs/build/types.md#unknown-fields', async t => {
  const page = 'docs/build/types.md#unknown-fields'
  const project = await createProject(t)
  await follow(t, project, stepsOf(page))
  const node = await project.start(quotedIn(page, 'npx glyn-node start --topic users'))
  await node.waitFor('the unknown field claim')
  await check(t, project, quotedIn(page, 'npx glyn-node status'), {
    output: `…${blockWith(page, 'problem:').text}…`,
  })

  project.save(
    'user.test.js',
    `import { given } from 'glyn-node/testing'
     import user from './config/aggregates/user.js'
     ${blockWith(page, "process.on('warning'").text}
     given(user, []).when({ type: 'Register', data: { email: 'ann@example.org' } })`,
  )
  await check(t, project, 'node user.test.js', { output: /GLYN_UNKNOWN_FIELD/, exitCode: 1 })
})

t.test('docs/build/types.md', async t => {
  const page = 'docs/build/types.md'
  const project = await createProject(t)
  const edit = (file: string, from: string, to: string): void =>
    project.save(file, project.read(file).replace(from, to))
  await follow(t, project, stepsOutside(page, 'Unknown fields'), {
    'until=2030-05-03': { before: () => project.start(quotedIn(page, 'npx glyn-node dev --topic rooms')) },
  })
  const stays = 'npx glyn-node sql stays "select room, until from stays" --json'
  await check(t, project, stays, { output: /r-1.*2030-05-03T/s })

  // The page has no aggregate for inspections, so the test appends their event. The room is taken at that time.
  await check(t, project, 'npx glyn-node processes', { output: /cleaning +running/ })
  const failed = {
    type: 'inspection',
    id: 'r-1',
    expectedSequence: 0,
    commandId: 'inspection-1',
    time: '2026-01-01T00:00:00Z',
    events: [{ type: 'Failed', version: 1, data: {} }],
  }
  const append = `${socket} -H 'content-type: application/x-ndjson' http://glyn/v1/append`
  await check(t, project, `${append} --data-binary '${JSON.stringify(failed)}'`, { output: /"appended"/ })
  await check(t, project, `${socket} http://glyn/v1/aggregates/glyn.process.cleaning/r-1`, {
    poll: true,
    output: /"isPostponed":true/,
  })

  await check(t, project, 'npx glyn-node delete room r-1 --yes', { output: /^(?!.*Warning)/s })
  await check(t, project, stays, { output: /^(?!.*r-1)/s })

  await project.node().stop()
  edit('config/queries/stays.ts', 'handlesRemoved: true,', '')
  edit('config/aggregates/room.ts', 'from: z.coerce.date()', 'from: z.date()')
  await project.start(project.node().command)
  await t.resolves(project.node().waitFor(blockWith(page, 'can never succeed').text.trim()))
  const booked = {
    ...failed,
    type: 'room',
    id: 'r-2',
    events: [{ type: 'Booked', version: 1, data: { until: '' } }],
  }
  await check(t, project, `${append} --data-binary '${JSON.stringify(booked)}'`, { output: /"appended"/ })
  await check(t, project, stays, { output: /r-2/ })
  await check(t, project, 'npx glyn-node delete room r-2 --yes', {
    output: `…${blockWith(page, 'Warning: these readers').text}`,
  })
})

t.test('docs/operate/deploying.md#check-new-code-before-you-deploy-it', async t => {
  const page = 'docs/operate/deploying.md#check-new-code-before-you-deploy-it'
  const project = await createProject(t)
  // The node also stands for the production cluster of "Run it in CI".
  project.replace('https://prod.example.org', 'http://127.0.0.1:8080')
  await project.succeed('export GLYN_HTTP=127.0.0.1:8080')
  await follow(t, project, stepsOf(page, 'Check a first release', 'Accept an intended change'), {
    // The reader is slower than the process manager, which must have reserved the stock.
    'cp -R old new': {
      before: () =>
        check(t, project, `${socket} http://glyn/v1/aggregates/stock/gadget`, {
          poll: true,
          output: /"reserved":3/,
        }),
    },
    'glyn-node check': { exitCode: 1 },
    '--accept': { output: /✓ aggregate stock: accepted: .*3 checks failed/s },
  })

  const { output } = await project.run('npx glyn-node check --config new/config --against old/config --json')
  const report = JSON.parse(output)
  const findings = report.findings.filter(
    ({ check, name }: Record<string, string>) => check === 'state' && name === 'stock',
  )
  t.strictSame({ ...report, findings }, JSON.parse(blockWith(page, '"findings"').text))

  const reason = 'It needs a git repository with a deployed tag, and the npm registry.'
  await follow(t, project, stepsOf(page, 'Run it in CI'), {
    'token create': {
      after: output => project.succeed(`export GLYN_HTTP_TOKEN=${/^\S+$/m.exec(output)?.[0]}`),
    },
    'git worktree': { skip: reason },
    'npm ci': { skip: reason },
    'glyn-node check': {
      before: () =>
        project.succeed('cp -R old/config config && cp -R old ../deployed && cp package.json ../deployed'),
      output: /no state differs/,
    },
  })

  // A report with a failure exits with 1.
  async function followRecipe(section: string): Promise<void> {
    for (const step of stepsOf(page, section)) {
      const isStopped = 'output' in step && step.output?.includes('✗') === true
      await follow(t, project, [step], { '': { exitCode: Number(isStopped) } })
    }
  }
  await followRecipe('Running process instances')
  await follow(t, project, stepsOf(page, 'States in between'), {
    'rm -r new': {
      before: () => check(t, project, 'npx glyn-node state order o-1', { output: /confirmed/ }),
    },
    'glyn-node check': { exitCode: 1 },
  })
  await check(t, project, quotedIn(page, 'npx glyn-node events order o-1'), { output: /OrderPaid/ })
  await followRecipe('Call answers with examples')
  await followRecipe('Keep running clients working')
})
