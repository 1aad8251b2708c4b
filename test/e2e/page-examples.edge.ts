// Follows pages of the manual from top to bottom, as a reader would: it saves each file, starts a real node, runs each command of a
// `console` block, and compares the output with the page.
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { executable } from '../support/executable.ts'
import { createFolder, runCli } from '../support/memory-io.ts'
import { freePort } from '../support/postgres-server.ts'
import { root, type Snippet, snippetsOf } from '../support/snippets.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.setTimeout(600_000)

const startTimeoutMs = 120_000
const catchUpTimeoutMs = 20_000
/** These commands read data that is updated asynchronously, so they are repeated until the output matches. */
const asynchronousRead = /^(query|events|snapshot (?!rebuild))/

/** Removes whitespace, and masks the values that differ between runs. */
const normalize = (text: string): string =>
  text
    .replaceAll(/[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/g, '<id>')
    .replaceAll(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, '<time>')
    .replaceAll(/"key":"[\w-]+"/g, '"key":<key>')
    .replaceAll(/(\b\d+:|index"?:? ?)\d+/g, '$1<index>')
    .replaceAll(/\s+/g, '')

/** `…` on the page matches any text. */
function matches(output: string, printed: string): boolean {
  const parts = normalize(printed)
    .split('…')
    .map(part => part.replaceAll(/[.*+?^${}()|[\]\\]/g, '\\$&'))
  return new RegExp(`^${parts.join('.*')}$`).test(normalize(output))
}

function exitCodeOf(printed: string): number {
  if (/^(rejected|\{"type":"rejected")/.test(normalize(printed))) return 3
  return /^(error:|\{"error")/.test(normalize(printed)) ? 1 : 0
}

/** Creates an empty project, in which one node runs at a time. */
async function createProject(t: Test) {
  let node: ChildProcess | undefined
  const stop = async (): Promise<void> => {
    if (node === undefined || node.exitCode !== null) return
    const exit = once(node, 'exit')
    node.kill('SIGTERM')
    await exit
  }
  const folder = await createFolder(t)
  t.teardown(stop)
  writeFileSync(join(folder, 'package.json'), '{}')
  return {
    run: (line: string) => runCli(folder, line.split(' ')),
    copy: (path: string): void => cpSync(join(root, path), join(folder, path), { recursive: true }),
    save({ file, text }: Snippet): void {
      if (file === null) throw new Error(`The first line must name the file: ${text.slice(0, 80)}`)
      mkdirSync(dirname(join(folder, file)), { recursive: true })
      writeFileSync(join(folder, file), text)
    },
    async restart(line: string): Promise<void> {
      await stop()
      const child = spawn(...withoutTapHooks(process.execPath, [executable, ...line.split(' ')]), {
        cwd: folder,
        stdio: ['ignore', 'pipe', 'pipe'],
      })
      node = child
      let log = ''
      child.stderr.on('data', chunk => (log += String(chunk)))
      const failure = await Promise.race([
        once(createInterface({ input: child.stdout }), 'line', {
          signal: AbortSignal.timeout(startTimeoutMs),
        }).then(() => null),
        once(child, 'exit').then(([code]) => new Error(`The node exited with ${code}: ${log}`)),
      ])
      if (failure !== null) throw failure
    },
  }
}

type Project = Awaited<ReturnType<typeof createProject>>

async function checkCommand(t: Test, project: Project, line: string, printed: string): Promise<void> {
  const deadline = performance.now() + (asynchronousRead.test(line) ? catchUpTimeoutMs : 0)
  let ran = await project.run(line)
  while (!matches(ran.out + ran.err, printed) && performance.now() < deadline) {
    await setTimeout(100)
    ran = await project.run(line)
  }
  t.ok(matches(ran.out + ran.err, printed), line, { found: ran.out + ran.err, wanted: printed })
  t.equal(ran.code, exitCodeOf(printed), `exit code of ${line}`)
}

/** Returns the number of commands whose output was compared. */
async function follow(t: Test, project: Project, snippets: readonly Snippet[]): Promise<number> {
  let compared = 0
  for (const snippet of snippets) {
    const { language, text } = snippet
    if (language === 'ts' && !text.startsWith('// part of ')) project.save(snippet)
    if (language === 'sh') {
      const line = /^npx glyn-node (start .*)\n$/.exec(text)?.[1]
      if (line === undefined)
        throw new Error(`Put this command into a console block with its output: ${text}`)
      await project.restart(line)
    }
    if (language !== 'console') continue
    for (const step of text.split(/^\$ npx glyn-node /m).slice(1)) {
      const [line = '', ...printed] = step.split('\n')
      await checkCommand(t, project, line, printed.join('\n'))
      compared += 1
    }
  }
  return compared
}

t.test('the comparison ignores ids, times and indexes, and nothing else', async t => {
  t.ok(matches('at 2026-01-01T00:00:00.000Z, token 2:9\n', 'at 2027-02-02T01:01:01.111Z, token 2:3'))
  t.notOk(matches('{"cents":400}', '{"cents":700}'))
  t.notOk(matches('accepted, and more', 'accepted'))
})

t.test('docs/history.md', async t => {
  const project = await createProject(t)
  const snippets = snippetsOf('docs/history.md')
  t.equal(await follow(t, project, snippets), 5)
  const [euros, cents] = snippets.filter(({ language }) => language === 'ts')
  const error = snippets.find(({ language }) => language === 'text')
  if (euros === undefined || cents === undefined || error === undefined)
    throw new Error('The page must show two versions of the file, and the error of a quarantine.')

  await t.test('the old file quarantines only the aggregate that has a newer event', async t => {
    project.save(euros)
    await project.restart('start --topic accounts')
    await checkCommand(t, project, 'send-command account acc-1 Deposit amount:=5', error.text)
    t.equal((await project.run('send-command account acc-2 Deposit amount:=5')).code, 0)
    for (const line of ['status', 'explain account acc-1'])
      t.match((await project.run(line)).out, /quarantine/i, line)
    t.equal((await project.run('doctor')).code, 1)
  })

  await t.test('the new file ends the quarantine', async t => {
    project.save(cents)
    await project.restart('start --topic accounts')
    t.equal((await project.run('send-command account acc-1 Deposit amount:=5')).code, 0)
    t.equal((await project.run('doctor --deep')).code, 0)
  })
})

t.test('docs/snapshots.md', async t => {
  const project = await createProject(t)
  t.equal(await follow(t, project, snippetsOf('docs/snapshots.md')), 4)
  t.equal((await project.run('snapshot rebuild meter m-1')).code, 0, 'an id selects one aggregate')
})

for (const page of ['docs/aggregates.md', 'docs/retention.md', 'docs/unique.md']) {
  t.test(page, async t => {
    t.ok((await follow(t, await createProject(t), snippetsOf(page))) >= 3)
  })
}

t.test('docs/erasure.md, in a checkout', async t => {
  const project = await createProject(t)
  project.copy('examples/erasure')
  t.equal(await follow(t, project, snippetsOf('docs/erasure.md')), 5)
})

// test/e2e/installed.edge.ts follows all steps of the tutorial, but does not compare their output.
t.test('docs/tutorial.md, its output', async t => {
  const project = await createProject(t)
  const snippets = snippetsOf('docs/tutorial.md')
  for (const snippet of snippets)
    if (/^config\/(?!handlers|processes)/.test(snippet.file ?? '')) project.save(snippet)
  await project.restart('start')
  const sessions = snippets.filter(({ language }) => language === 'console')
  t.equal(await follow(t, project, sessions), 6)
})

t.test('docs/http.md, its first example', async t => {
  const project = await createProject(t)
  project.copy('config')
  const port = String(await freePort())
  const [start, session] = snippetsOf('docs/http.md').map(snippet => ({
    ...snippet,
    text: snippet.text.replaceAll('8080', port),
  }))
  if (start === undefined || session === undefined) throw new Error('The page must begin with an example.')
  await follow(t, project, [start])
  const steps = session.text.split(/^\$ /m).slice(1)
  t.equal(steps.length, 2)
  for (const step of steps) {
    const [line = '', ...printed] = step.split('\n')
    const { stdout } = await promisify(execFile)(...withoutTapHooks('sh', ['-c', line]), {
      timeout: catchUpTimeoutMs,
    })
    t.ok(matches(stdout, printed.join('\n')), line, { found: stdout, wanted: printed })
  }
})

// The `sh` blocks of docs/commands.md continue the README's example, so test/repository/readme.system.ts runs them.
for (const page of ['docs/commands.md', 'docs/json.md']) {
  t.test(`${page}, on a node that runs the bank`, async t => {
    const project = await createProject(t)
    project.copy('config')
    await project.restart('start --topic bank_events')
    const sessions = snippetsOf(page).filter(({ language }) => language === 'console')
    t.ok((await follow(t, project, sessions)) >= 3)
  })
}
