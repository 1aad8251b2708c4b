// Follows the tutorial from an empty directory with the real npm, on each supported line of Node.js.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { checkout } from '../support/test-files.ts'
import { check, follow } from './support/follow.ts'
import { sharedInstallation } from './support/installation.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(1_600_000)
t.jobs = 2

const { devDependencies } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'))
const timeoutMs = 600_000

for (const version of ['22', '24']) {
  t.test(`docs/start/tutorial.md on Node.js ${version}`, async t => {
    const project = await createProject(t, { isInstalled: false, node: await installNode(t, version) })
    await check(t, project, 'node --version', { output: `v${version}.…` })
    project.replace(/\S+\.tgz/g, (await sharedInstallation()).tarball)
    const tools = ['typescript', '@types/node']
    project.replace(tools.join(' '), tools.map(name => `${name}@${devDependencies[name]}`).join(' '))

    await follow(t, project, stepsOf('docs/start/tutorial.md'), {
      'npm install': { timeoutMs, after: output => t.notMatch(output, /npm warn/i) },
      'npm test': { output: /^\S* ?pass [1-9]/m },
      'npx tsc': { timeoutMs },
      'dune-1 LendBook': {
        after: () =>
          check(t, project, 'npx glyn-node send-command book dune-1 LendBook member=bob', {
            output: 'rejected already_lent: ann has it',
          }),
      },
      JoinLibrary: {
        before: () => project.node().waitFor('member: the new code is live'),
        after: () =>
          check(t, project, 'npx glyn-node send-command member bob JoinLibrary email=ann@example.org', {
            output: 'rejected claimed…',
          }),
      },
      'sql shelf': { output: 'lent 1' },
      'emma-1 LendBook': { after: () => project.node().waitFor('To ann@example.org: please return emma-1.') },
      // Saving the copy again replaces its port.
      'cp node_modules': { after: () => project.save('server.ts', project.read('server.ts')) },
      'npm run web': { background: true, output: '…http://localhost:3000' },
    })
    await usePage(t, project.adapt('http://localhost:3000'))
  })
}

async function installNode(t: Test, version: string): Promise<string> {
  const project = await createProject(t, { isInstalled: false })
  project.save('package.json', '{ "allowScripts": { "node": true } }')
  await check(t, project, `npm install node@${version}`, { timeoutMs })
  return join(project.folder, 'node_modules/node/bin/node')
}

async function usePage(t: Test, address: string): Promise<void> {
  t.match(await (await fetch(address)).text(), /Dune .*ann has it/)
  const post = async (path: string, fields: Record<string, string>): Promise<string> =>
    await (await fetch(`${address}${path}`, { method: 'POST', body: new URLSearchParams(fields) })).text()
  t.match(await post('/return', { book: 'dune-1' }), /Dune [^/]*placeholder="member"/)
  t.match(await post('/lend', { book: 'dune-1', member: '<b>bob</b>' }), /&#60;b&#62;bob&#60;\/b&#62; has it/)
  t.match(await post('/lend', { book: 'dune-1', member: 'cyd' }), /<p>.*bob.* has it<\/p>/)
}
