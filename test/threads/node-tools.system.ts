// The tools of Node.js work for a program with a node in it, including the code on its threads.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { eventually } from '../support/eventually.ts'
import { startingWith } from '../support/starting-with.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { writeProject } from '../support/write-project.ts'

t.setTimeout(400_000)

const queryOf = (factor: number) => `
  import { parentPort } from 'node:worker_threads'
  // Some packages do this when they find themselves in a thread.
  parentPort.postMessage('ready')
  function countSlowly(db) {
    for (const until = Date.now() + 200; Date.now() < until; );
    return ${factor} * db.prepare('select count(*) from notes').pluck().get()
  }
  export default {
    name: 'notes',
    init: db => db.exec('create table if not exists notes (id text)'),
    handle: (id, events, { db }) => events.forEach(() => db.prepare('insert into notes values (?)').run(id)),
    answer: { count: countSlowly },
  }`

const files = {
  'config/aggregates/note.js': `export default { type: 'note', emptyState: {}, handle: () => ({ type: 'Added', data: {} }), apply: state => state }`,
  'config/queries/notes.js': queryOf(1),
  'preload.js': `
    import { appendFileSync } from 'node:fs'
    import { threadId } from 'node:worker_threads'
    appendFileSync('preloaded', 'thread ' + threadId + '\\n')`,
  'main.js': `
    import { createNode } from ${JSON.stringify(new URL('../../src/index.ts', import.meta.url))}
    const fail = (_, line) => console.log('complaint:', line)
    const log = { debug() {}, info() {}, warn() {}, error: fail }
    const node = await createNode({ topic: 'notes', dataDirectory: 'data', configDirectory: 'config', partitions: 1, log })
    const timeoutMs = 120_000
    const { token } = await node.execute('note', 'a', { type: 'Add', data: {} }, { timeoutMs })
    // The old version of a changed query answers until the new one is built.
    while ((await node.queries.list())[0].building !== null) await new Promise(resolve => setTimeout(resolve, 50))
    const count = await node.query('notes', 'count', {}, { after: token, timeoutMs })
    await node.close()
    console.log('count', count)`,
}

function run(t, args: readonly string[], env = {}) {
  const cwd = writeProject(t, files)
  const command = withoutTapHooks(process.execPath, [...args, 'main.js'])
  const child = spawn(...command, { cwd, env: { ...process.env, ...env } })
  const exited = once(child, 'close')
  t.teardown(() => child.kill() && exited)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', text => (output += text))
  return { cwd, child, exited, output: () => output }
}

t.test('under --watch, the program runs, and runs again when a query file is saved', async t => {
  const { cwd, child, exited, output } = run(t, ['--watch', '--watch-preserve-output'])
  const runs = (count: number) =>
    eventually(() => (output().match(/(Completed|Failed) running/g)?.length ?? 0) >= count, output, 150_000)
  await runs(1)
  t.match(output(), /^count 1$/m)
  writeFileSync(join(cwd, 'config/queries/notes.js'), queryOf(10))
  await runs(2)
  t.match(output(), /^count 20$/m)
  t.notMatch(output(), /complaint|Failed/)
  child.kill()
  await exited
})

t.test('with --inspect, --cpu-prof, coverage and a preload', async t => {
  const args = [
    '--inspect=127.0.0.1:0',
    '--cpu-prof',
    '--cpu-prof-dir',
    'profiles',
    '--import',
    './preload.js',
  ]
  const { cwd, exited, output } = run(t, args, { NODE_V8_COVERAGE: 'coverage' })
  t.strictSame(await exited, [0, null])
  t.match(output(), /^count 1$/m)
  t.notMatch(output(), /complaint/)
  const readAll = (folder: string) =>
    readdirSync(join(cwd, folder)).map(name => JSON.parse(readFileSync(join(cwd, folder, name), 'utf8')))
  const profiled = readAll('profiles').flatMap(({ nodes }) => nodes.map(node => node.callFrame.functionName))
  t.ok(profiled.includes('countSlowly'), 'a profile shows the function of the query')
  const covered = readAll('coverage').flatMap(({ result }) => result.flatMap(script => script.functions))
  t.match(
    covered.find(({ functionName }) => functionName === 'countSlowly'),
    { ranges: startingWith({ count: 1 }) },
  )
  t.equal(
    readFileSync(join(cwd, 'preloaded'), 'utf8'),
    'thread 0\n',
    'only the main thread loads the preload',
  )
})
