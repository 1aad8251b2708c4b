// Offloads events as docs/operate/tiered-storage.md describes, and moves their archive as docs/operate/archive.md describes.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { waitForProblem, waitForStatus } from './support/node-api.ts'
import { blockWith, stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

const page = 'docs/operate/tiered-storage.md'

t.test('one node that offloads its events', async t => {
  const project = await createProject(t)
  project.masks.push(/\d[\w. ]* ago/g)
  project.copy('config')
  await project.succeed('mkdir /mnt/archive /mnt/new')

  await t.test('Try it', t =>
    follow(t, project, stepsOf(page, t.name), {
      'status |': { before: () => waitForStatus(project, ({ archive }) => archive?.left?.entries > 0) },
    }),
  )

  await t.test('the archive moves, and no voter has a full copy', async t => {
    t.equal(await project.node().stop(), 0)
    const start = blockWith(page, '--keep-local 30d').text.trim().replace('/mnt/archive', '/mnt/new')
    const refusal = blockWith('docs/operate/archive.md', 'were offloaded').text
    await check(t, project, start, { background: false, output: `…${refusal}…`, exitCode: 2 })

    await project.succeed('cp -r /mnt/archive/. /mnt/new')
    await project.start(start)
    await waitForProblem(project, /no voter/)
    await check(t, project, 'npx glyn-node status', { output: `…${blockWith(page, 'problem:').text}…` })
  })
})
