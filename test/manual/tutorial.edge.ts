// Follows the tutorial from an empty directory with the real npm.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { startBrowser } from '../edge/start-browser.ts'
import { checkout } from '../support/test-files.ts'
import { check, follow } from './support/follow.ts'
import { sharedInstallation } from './support/installation.ts'
import { blockWith, stepsOf } from './support/page.ts'
import { createProject, type Project } from './support/project.ts'
import { quotedIn } from './support/prose.ts'

t.setTimeout(1_600_000)

const { devDependencies } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'))
const timeoutMs = 600_000

t.test('docs/start/tutorial.md', async t => {
  const project = await createProject(t, { isInstalled: false })
  project.replace(/\S+\.tgz/g, (await sharedInstallation()).tarball)
  pinVersions(project, 'typescript @types/node')

  await follow(t, project, stepsOf('docs/start/tutorial.md'), {
    'npm install': { timeoutMs, after: output => t.notMatch(output, /npm warn/i) },
    'npm test': { output: /^\S* ?pass [1-9]/m },
    'npx tsc': { timeoutMs },
    'dune-1 AddBook': { before: () => project.node().waitFor('book: the new code is live') },
    'dune-1 LendBook member=ann': {
      after: () =>
        check(t, project, 'npx glyn-node send-command book dune-1 LendBook member=bob', {
          output: 'rejected already_lent: ann has it',
        }),
    },
    JoinLibrary: {
      after: () =>
        check(t, project, 'npx glyn-node send-command member bob JoinLibrary email=ann@example.org', {
          output: 'rejected claimed…',
        }),
    },
    'sql shelf': { output: 'lent 1' },
    'emma-1 LendBook': { after: () => project.node().waitFor('To ann@example.org: please return emma-1.') },
  })
  await useServer(t, project)
  await followSecondPart(t, project)
})

async function followSecondPart(t: Test, project: Project): Promise<void> {
  const page = 'docs/start/tutorial-web.md'
  const book = 'config/aggregates/book.ts'
  const line = quotedIn(page, 'handle(book, command, { id, group }) {')
  project.save(book, project.read(book).replace(line, blockWith(page, 'const borrower').text))
  pinVersions(project, 'react react-dom esbuild @types/react @types/react-dom')
  await follow(t, project, stepsOf(page), {
    'npm install': { timeoutMs },
    'npm test': { output: /^\S* ?pass 5/m },
    'npx tsc': { timeoutMs },
  })
  const signIn = await fetch(project.adapt('http://127.0.0.1:3000/v1/dev/sign-in'), {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"subject":"ann"}',
  })
  t.equal(signIn.status, 404, 'the public listener has no development sign-in')

  const browser = await startBrowser(t)
  async function duneAs(member: string) {
    const tab = await browser.newPage()
    tab.setDefaultTimeout(90_000)
    await tab.goto(project.adapt('http://127.0.0.1:3000'))
    await tab.getByLabel('Member').fill(member)
    await tab.getByRole('button', { name: 'Sign in' }).click()
    return tab.getByRole('listitem').filter({ hasText: 'Dune' })
  }
  const [ann, bob] = [await duneAs('ann'), await duneAs('bob')]
  await bob.getByRole('button', { name: 'Return' }).click()
  await t.resolves(bob.getByText(quotedIn(page, 'this is not your loan')).waitFor())
  await ann.getByRole('button', { name: 'Return' }).click()
  await t.resolves(bob.filter({ hasText: quotedIn(page, 'Dune is on the shelf') }).waitFor())
  await bob.getByRole('button', { name: 'Borrow' }).click()
  await t.resolves(project.node().waitFor(quotedIn(page, 'To bob@example.org: please return dune-1.')))
}

function pinVersions(project: Project, packages: string): void {
  project.replace(
    packages,
    packages.replaceAll(/\S+/g, name => `${name}@${devDependencies[name]}`),
  )
}

async function useServer(t: Test, project: Project): Promise<void> {
  const page = 'docs/start/tutorial.md'
  await project.succeed(quotedIn(page, 'cp node_modules/glyn-node/examples/tutorial/server.ts .'))
  // Saving the copy again replaces its port.
  project.save('server.ts', project.read('server.ts'))
  const server = project.background(quotedIn(page, 'node server.ts'))
  const address = project.adapt('http://localhost:3000')
  await server.waitFor(address)
  t.match(await (await fetch(address)).text(), /Dune .*ann has it/)
  const post = async (path: string, fields: Record<string, string>): Promise<string> =>
    await (await fetch(`${address}${path}`, { method: 'POST', body: new URLSearchParams(fields) })).text()
  t.match(await post('/return', { book: 'emma-1' }), /Emma [^/]*placeholder="member"/)
  await project.succeed("npx glyn-node send-command member '<b>bob</b>' JoinLibrary email=bold@example.org")
  t.match(await post('/lend', { book: 'emma-1', member: '<b>bob</b>' }), /&#60;b&#62;bob&#60;\/b&#62; has it/)
  t.match(await post('/lend', { book: 'emma-1', member: 'cyd' }), /<p>.*bob.* has it<\/p>/)
  await server.stop()
}
