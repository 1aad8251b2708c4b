// Runs examples that are folders or files of the package, and follows the pages that use them.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { blockWith, stepsOf, stepsOutside } from './support/page.ts'
import { createProject } from './support/project.ts'
import { quotedIn } from './support/prose.ts'

t.setTimeout(900_000)

t.test('examples/orders/README.md', async t => {
  const page = 'examples/orders/README.md'
  const project = await createProject(t)
  project.copy('examples/orders')
  await follow(t, project, stepsOf(page), {
    // On a busy machine, a command could time out while its partition moves to the second node.
    Restock: {
      before: () =>
        check(t, project, 'curl -s --unix-socket orders-1/control.sock http://glyn/v1/placement', {
          poll: true,
          output: /"asWanted":true/,
        }),
    },
    // Polling for the whole payment timeout would start many processes.
    'get id=o-3': {
      async before() {
        const events = project.background('npx glyn-node events order o-3 --follow --data-dir orders-1')
        await events.waitFor('OrderCancelled {"reason":"not paid in time"}')
      },
    },
  })
  const instance = quotedIn(page, 'npx glyn-node state glyn.process.fulfilment o-3 --data-dir orders-1')
  await check(t, project, instance, { output: /^glyn.process.fulfilment\/o-3/ })
})

t.test('examples/school/README.md', async t => {
  const page = 'examples/school/README.md'
  const project = await createProject(t)
  project.copy('examples/school')
  await follow(t, project, stepsOf(page))
  await check(t, project, quotedIn(page, 'node --test examples/school/test/school.test.ts'), {
    output: /^\S* ?pass 3$/m,
  })
})

t.test('examples/services/README.md', async t => {
  const project = await createProject(t)
  project.copy('examples/services')
  await follow(t, project, stepsOf('examples/services/README.md'), { 'worker.ts': { background: true } })
})

t.test('docs/build/activities.md, on the shop', async t => {
  const page = 'docs/build/activities.md'
  const project = await createProject(t)
  project.copy('examples/shop')
  // The shop deletes its data directory only when it exits normally, so it must be inside the project.
  await project.succeed('export PORT=0 TMPDIR="$PWD" DATABASE_URL=')
  await follow(t, project, stepsOf('examples/shop/README.md', 'Run it'), {
    [quotedIn(page, 'npx node examples/shop/start.ts')]: {
      background: true,
      masks: [/\S+\/shop-\w+/g],
      after: output => project.replace('/tmp/shop-CBwCGZ', /--data-dir (\S+)/.exec(output)?.[1] ?? ''),
    },
  })
  await follow(t, project, stepsOf(page), { story: { masks: [/\+(\d+ min )?[\d.]+ s/g] } })
  await follow(t, project, stepsOf('docs/build/reactions.md#pause-and-resume'))
  t.equal(await project.job('start.ts').stop(), 0)
})

t.test('examples/subscriptions/README.md', async t => {
  const project = await createProject(t)
  project.copy('examples/subscriptions')
  await follow(t, project, stepsOutside('examples/subscriptions/README.md', 'Run the page'), {
    'node --test': { output: /^ℹ pass 3$/m, timeoutMs: 300_000 },
  })
})

t.test('the members of examples/subscriptions', async t => {
  const project = await createProject(t)
  project.copy('examples/subscriptions')
  await check(t, project, 'node --test --test-reporter=tap examples/subscriptions/test/members.test.ts', {
    output: /^# pass 3$/m,
  })
})

t.test('examples/orders/test/fulfilment.test.ts', async t => {
  const project = await createProject(t)
  project.copy('examples/orders')
  await check(t, project, 'node --test --test-reporter=tap examples/orders/test/fulfilment.test.ts', {
    output: /^# pass 2$/m,
  })
})

t.test('examples/processes', async t => {
  const project = await createProject(t)
  project.copy('examples/processes')
  await check(t, project, 'node --test --test-reporter=tap examples/processes/test/processes.test.ts', {
    output: /^# pass 3$/m,
  })
})

t.test('these files equal the copies that pages show and other tests run', async t => {
  const project = await createProject(t)
  const codeOf = (text: string): string =>
    text.replace(/^\/\/.*\n/, '').replace("'../../config/aggregates/", "'../aggregates/")
  for (const [file, page, fragment] of [
    ['examples/library/reader.ts', 'docs/build/unique-values.md', '// config/aggregates/reader.ts'],
    ['examples/queries/ledger.ts', 'docs/build/global-order.md', '// config/queries/ledger.ts'],
  ] as const)
    t.equal(
      codeOf(project.read(`node_modules/glyn-node/${file}`)),
      codeOf(blockWith(page, fragment).text),
      file,
    )
})
