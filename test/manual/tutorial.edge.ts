// Follows the tutorial from an empty directory with the real npm.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { startBrowser } from '../edge/start-browser.ts'
import { checkout } from '../support/test-files.ts'
import { check, follow, type Rules } from './support/follow.ts'
import { sharedInstallation } from './support/installation.ts'
import { blockWith, stepsOf } from './support/page.ts'
import { createProject, type Project } from './support/project.ts'
import { quotedIn } from './support/prose.ts'

t.setTimeout(1_600_000)

const { devDependencies } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'))
const timeoutMs = 600_000
/** Each page adds one test to the project. */
const passing = (count: number): Rules => ({
  'npm test': { timeoutMs, output: new RegExp(`^\\S* ?pass ${count}$`, 'm') },
})

const project = await createProject(t, { isInstalled: false })
project.replace(/\S+\.tgz/g, (await sharedInstallation()).tarball)
pinVersions(project, 'typescript @types/node')

t.test('docs/start/tutorial.md', async t => {
  await follow(t, project, stepsOf(t.name), {
    ...passing(1),
    'npm install': { timeoutMs, after: output => t.notMatch(output, /npm warn/i) },
    'npx tsc': { timeoutMs },
  })
  await check(t, project, 'npx glyn-node send-command member m-2 JoinLibrary email=ann@example.org', {
    output: 'rejected claimed…',
  })
})

t.test('docs/start/tutorial-groups.md', t =>
  follow(t, project, stepsOf(t.name), {
    ...passing(2),
    'dune-1 AddBook': { before: () => project.node().waitFor('book: the new code is live') },
  }),
)

t.test('docs/start/tutorial-queries.md', t => follow(t, project, stepsOf(t.name), passing(3)))

t.test('docs/start/tutorial-workflows.md', async t => {
  const reminder = quotedIn(t.name, 'To bob@example.org: please return emma-1.')
  await follow(t, project, stepsOf(t.name), {
    ...passing(4),
    'emma-1 LendBook': { after: () => project.node().waitFor(reminder) },
  })
  t.notMatch(project.node().output(), 'please return dune-1', 'the earlier loan starts no run')
})

t.test('docs/start/tutorial-users.md', async t => {
  const page = t.name
  const book = 'config/aggregates/book.ts'
  const line = quotedIn(page, 'handle(book, command, { id, group }) {')
  project.save(book, project.read(book).replace(line, blockWith(page, 'const borrower').text))
  await follow(t, project, stepsOf(page), {
    ...passing(5),
    'member=m-2': { poll: true },
    'member=m-1': { exitCode: 0 },
  })

  const librarian = `{"subject":"l-1",${quotedIn(page, '"claims":{"role":"librarian"}')}}`
  await project.succeed(
    `jwt=$(curl -s 127.0.0.1:8080/v1/dev/sign-in --json '${librarian}' | cut -d '"' -f 4) && export jwt`,
  )
  const post = (path: string, body: object, output: RegExp) =>
    check(
      t,
      project,
      `curl -s 127.0.0.1:8080/v1/${path} --oauth2-bearer $jwt --json '${JSON.stringify(body)}'`,
      {
        output,
      },
    )
  await post('queries/shelf/page', { cursor: ['Dune', 'dune-1'] }, /^\{"items":\[\{"id":"emma-1"/)
  await post('aggregates/book/ada-1/commands', { command: 'AddBook', data: { title: 'Ada' } }, /"accepted"/)
})

t.test('docs/start/tutorial-erasure.md', async t => {
  for (const line of blockWith(t.name, 'personal:').text.trim().split('\n'))
    t.ok(project.read('config/aggregates/member.ts').includes(line), line)
  await follow(t, project, stepsOf(t.name), passing(6))
})

t.test('docs/start/tutorial-backup.md', t =>
  follow(t, project, stepsOf(t.name), {
    'backup verify': { output: /glyn-keys covers/ },
    'rm -r': { before: () => project.node('rehearsal').stop() },
  }),
)

t.test('docs/start/tutorial-web.md', async t => {
  const page = t.name
  pinVersions(project, 'react react-dom esbuild @types/react @types/react-dom')
  await follow(t, project, stepsOf(page), { 'npm install': { timeoutMs }, 'npx tsc': { timeoutMs } })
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
  const [ann, cyd] = [await duneAs('m-1'), await duneAs('m-3')]
  await cyd.getByRole('button', { name: 'Return' }).click()
  await t.resolves(cyd.getByText(quotedIn(page, 'this is not your loan')).waitFor())
  await ann.getByRole('button', { name: 'Return' }).click()
  await t.resolves(cyd.filter({ hasText: quotedIn(page, 'Dune is on the shelf') }).waitFor())
  await cyd.getByRole('button', { name: 'Borrow' }).click()
  await t.resolves(project.node().waitFor(quotedIn(page, 'To cyd@example.org: please return dune-1.')))
})

t.test('the page that a server renders', async t => {
  const page = 'docs/start/tutorial-web.md'
  await project.start('npx glyn-node dev')
  await project.succeed(quotedIn(page, 'cp node_modules/glyn-node/examples/tutorial/server.ts .'))
  // Saving the copy again replaces its port.
  project.save('server.ts', project.read('server.ts'))
  const server = project.background(quotedIn(page, 'node server.ts'))
  const address = project.adapt('http://localhost:3000')
  await server.waitFor(address)
  t.match(await (await fetch(address)).text(), /Dune .*m-3 has it/)
  const post = async (path: string, fields: Record<string, string>): Promise<string> =>
    await (await fetch(`${address}${path}`, { method: 'POST', body: new URLSearchParams(fields) })).text()
  t.match(await post('/return', { book: 'dune-1' }), /Dune [^/]*placeholder="member"/)
  await project.succeed("npx glyn-node send-command member '<b>bob</b>' JoinLibrary email=bold@example.org")
  t.match(await post('/lend', { book: 'emma-1', member: '<b>bob</b>' }), /&#60;b&#62;bob&#60;\/b&#62; has it/)
  t.match(await post('/lend', { book: 'emma-1', member: 'm-1' }), /<p>.*bob.* has it<\/p>/)
  await server.stop()
})

function pinVersions(project: Project, packages: string): void {
  project.replace(
    packages,
    packages.replaceAll(/\S+/g, name => `${name}@${devDependencies[name]}`),
  )
}
