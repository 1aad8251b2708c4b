// Follows the README from the packed package to a new project, with the real npm.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { sharedInstallation } from './support/installation.ts'
import { redirectNpx, takeDependencies } from './support/npx.ts'
import { blockWith, stepsIn } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)
const timeoutMs = 400_000

t.test('the README leads from an empty folder to a checked, tested and running project', async t => {
  const project = await createProject(t, { isInstalled: false })
  project.replace(/\S+\.tgz/g, (await sharedInstallation()).tarball)
  const npxFolder = await redirectNpx(project)
  await follow(t, project, stepsIn([blockWith('README.md', 'npm run check && npm test')]), {
    'glyn-node init': { timeoutMs, after: () => takeDependencies(project, npxFolder) },
    'npm install': { timeoutMs },
    'npm test': { timeoutMs, output: /^\S* ?pass 1$/m },
  })
  await project.start('npm run dev')
  await check(t, project, 'npx glyn-node send-command bank_account acc-1 OpenAccount', {
    output: 'accepted …',
  })
  await check(t, project, 'git init --quiet && git status --short', {
    output: /^(?![\s\S]*(data|node_modules))[\s\S]*config/,
  })
})
