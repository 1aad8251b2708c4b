// Neither a breakpoint nor a pause of the process counts towards the deadlines of user code.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { queryLimits } from '../../src/readers/query/query-limits.ts'
import { attachDebugger } from '../support/debugger.ts'
import { eventually } from '../support/eventually.ts'
import { executable } from '../support/executable.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { writeProject } from '../support/write-project.ts'

t.setTimeout(600_000)
// The tests mostly wait.
t.jobs = 4

/** The longest deadline of a call. A caller's default timeout is shorter, too. */
const pauseMs = queryLimits.batchMsMax + 1000

/** Each kind of code notes its call in the file `calls`, and then runs `statement` for the aggregate that has its name. */
const projectWith = (statement: string) => ({
  'config/_visit.js': `
    import { appendFileSync, existsSync } from 'node:fs'
    export function visit(kind, id) {
      if (id !== kind && id !== 'all') return
      appendFileSync('calls', kind + '\\n')
      ${statement}
    }`,
  'config/aggregates/note.js': `
    import { visit } from '../_visit.js'
    export default {
      type: 'note', emptyState: {}, apply: state => state,
      handle(state, { data }) {
        visit('aggregate', data.kind)
        return { type: 'Added', data }
      },
    }`,
  'config/queries/notes.js': `
    import { visit } from '../_visit.js'
    export default {
      name: 'notes', onError: 'stop',
      init: db => db.exec('create table if not exists notes (id text)'),
      handle(id, events, { db }) {
        visit('query', id)
        db.prepare('insert into notes values (?)').run(id)
      },
      answer: { count: db => db.prepare('select count(*) from notes').pluck().get() },
    }`,
  'config/handlers/mail.js': `
    import { setTimeout as sleep } from 'node:timers/promises'
    import { visit } from '../_visit.js'
    export default {
      name: 'mail', startFrom: 'beginning', timeoutMs: 8000, onError: 'park', attempts: 1,
      async handle({ aggregate }) {
        visit('handler', aggregate.id)
        // A timeout that is overdue would fire here.
        await sleep(10)
        console.log('mailed ' + aggregate.id)
      },
    }`,
  'config/processes/review.js': `
    import { visit } from '../_visit.js'
    export default {
      name: 'review', startFrom: 'beginning', filter: { aggregateTypes: ['note'] }, emptyState: {},
      correlate: event => event.aggregate.id,
      react(state, { aggregate }) {
        visit('process', aggregate.id)
        return { state: { isSeen: true } }
      },
    }`,
})

function runNode(t, cwd: string, args: readonly string[]) {
  const child = spawn(...withoutTapHooks(process.execPath, args), { cwd })
  const exited = once(child, 'close')
  t.teardown(() => child.kill('SIGKILL') && exited)
  let text = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', part => (text += part))
  const output = () => text
  const printed = (part: string) => eventually(() => text.includes(part), output, 180_000)
  return { child, output, printed }
}

async function startDev(t, statement: string, nodeFlags: readonly string[] = []) {
  const cwd = writeProject(t, projectWith(statement))
  const running = runNode(t, cwd, [...nodeFlags, executable, 'dev', '--topic=t', '--partitions=1', '--json'])
  await running.printed('"event":"ready"')
  const client = createControlClient({ socketPath: join(cwd, 'data/control.sock') })
  t.teardown(() => client.close())
  const timeoutMs = 120_000
  const add = (kind: string) => client.execute('note', kind, { type: 'Add', data: { kind } }, { timeoutMs })
  const calls = () =>
    existsSync(join(cwd, 'calls')) ? readFileSync(join(cwd, 'calls'), 'utf8').trim().split('\n') : []
  /** Waits until all readers have handled a new event, and returns the number of events in the query. */
  async function settle(id: string): Promise<number> {
    const { token } = await add(id)
    await running.printed(`mailed ${id}`)
    return await client.query('notes', 'count', {}, { after: token, timeoutMs })
  }
  await settle('first')
  // A warning that a caller has timed out is expected.
  const complaints = () =>
    running
      .output()
      .split('\n')
      .filter(line => /"level":(50|60)|did not (return|finish)/.test(line))
  return { ...running, cwd, client, add, calls, settle, complaints }
}

t.test('a debugger waits in an aggregate, a query, a handler and a process manager', async t => {
  const node = await startDev(t, 'debugger', ['--inspect=127.0.0.1:0'])
  const { stops, scripts } = await attachDebugger(node.output())
  const files = ['aggregates/note.js', 'queries/notes.js', 'handlers/mail.js']
  await eventually(
    () => files.every(file => scripts.some(url => url.includes(file))),
    'all threads are attached',
  )
  const kinds = ['aggregate', 'query', 'handler', 'process']
  for (const [index, kind] of kinds.entries()) {
    const added = node.add(kind)
    await eventually(() => stops.length > index, `the breakpoint in the ${kind}`)
    await sleep(pauseMs)
    stops[index].resume()
    t.match(await added, { type: 'accepted' })
  }
  t.equal(await node.settle('last'), 6)
  t.strictSame(node.calls(), kinds, 'each has run once')
  t.strictSame(await node.client.processes.refused('review'), [])
  t.strictSame(await node.client.handlers.parked('mail'), [])
  t.strictSame(node.complaints(), [])
})

/** Blocks the thread until the test writes the file `continue`. */
const waitForTest = `if (kind === 'query' || kind === 'handler')
  while (!existsSync('continue')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)`

t.test('the process is paused during the calls of a query and a handler', async t => {
  const node = await startDev(t, waitForTest)
  await node.add('all')
  await eventually(() => node.calls().length === 4, 'the calls have begun')
  node.child.kill('SIGSTOP')
  await sleep(pauseMs)
  node.child.kill('SIGCONT')
  // The node has then run its overdue timers.
  await node.client.status()
  writeFileSync(join(node.cwd, 'continue'), '')
  t.equal(await node.settle('last'), 3)
  t.strictSame(node.calls().sort(), ['aggregate', 'handler', 'process', 'query'])
  t.strictSame(node.complaints(), [])
})

t.test('with a debugger attached, code that hangs is still stopped', async t => {
  const node = await startDev(t, 'for (;;);', ['--inspect=127.0.0.1:0'])
  await attachDebugger(node.output())
  await node.add('handler')
  await t.resolves(node.printed('a call did not return within 8000 ms'))
})

t.test('in a test cluster, a breakpoint does not count towards ioTimeoutMs', async t => {
  const cwd = writeProject(t, {
    'main.js': `
      import { once } from 'node:events'
      import { setTimeout as sleep } from 'node:timers/promises'
      import { createTestCluster } from ${JSON.stringify(new URL('../../src/testing/index.ts', import.meta.url))}
      let calls = 0
      async function handle() {
        calls += 1
        await sleep(10)
        debugger
        await sleep(10)
      }
      const note = { type: 'note', emptyState: {}, handle: () => ({ type: 'Added', data: {} }), apply: state => state }
      const cluster = await createTestCluster({ aggregates: [note], handlers: [{ name: 'mail', handle }], ioTimeoutMs: 3000 })
      console.log('formed')
      await once(process.stdin, 'data')
      await cluster.nodes[0].execute('note', 'a', { type: 'Add', data: {} })
      await cluster.settle().then(() => console.log('ended with calls:', calls), error => console.log('ended with', error))`,
  })
  const { child, output, printed } = runNode(t, cwd, ['--inspect=127.0.0.1:0', 'main.js'])
  await printed('formed')
  const { stops, scripts } = await attachDebugger(output())
  await eventually(() => scripts.length > 0, 'the debugger is attached')
  child.stdin.write('go\n')
  await eventually(() => stops.length > 0, output)
  await sleep(4000)
  stops[0].resume()
  await printed('ended with')
  t.match(output(), 'ended with calls: 1\n')
})
