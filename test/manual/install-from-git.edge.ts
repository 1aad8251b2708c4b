// npm builds the package itself when it installs from a git URL, so that installation differs from the tarball.
import t from 'tap'
import { checkout } from '../support/test-files.ts'
import { check } from './support/follow.ts'
import { createProject } from './support/project.ts'
import { followReadmeExample } from './support/readme-example.ts'

t.setTimeout(1_500_000)

t.test("the README's example runs after an installation from git", async t => {
  const project = await createProject(t, { isInstalled: false })
  // A new repository also has the changes that are not yet committed in the checkout.
  const git = `git --git-dir=../glyn-node.git --work-tree="${checkout}" -c user.name=test -c user.email=test@example.org`
  await project.succeed('git init --bare ../glyn-node.git')
  await project.succeed(`${git} add --all && ${git} commit --quiet --no-verify --no-gpg-sign --message=test`)

  await project.succeed('npm init --yes && npm pkg set type=module')
  await check(t, project, 'npm install "git+file://$(dirname "$PWD")/glyn-node.git"', {
    timeoutMs: 1_200_000,
  })
  await project.succeed('npx glyn-node init')
  await followReadmeExample(t, project)
})
