// `demo` with real nodes: the books it closes, and that nothing stays; what it shows, and how it judges, without any.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { judge } from '../../../src/cli/demo/compare.ts'
import { createDemoReport } from '../../../src/cli/demo/demo-report.ts'
import type { DemoUpdate } from '../../../src/cli/demo/demo-update.ts'
import { parentVariable } from '../../../src/cli/exit/watch-parent.ts'
import { processIo } from '../../../src/cli/io.ts'
import { eventually } from '../../e2e/real-node.ts'
import { sharedInstallation } from '../../manual/support/installation.ts'
import { createFolder, createMemoryIo } from '../../support/memory-io.ts'
import { withoutTapHooks } from '../../support/without-tap-hooks.ts'

t.setTimeout(600_000)

const executable = join((await sharedInstallation()).modules, '.bin/glyn-node')

/** Starts `demo --json` of the installed package, where temporary folders are the test's own. */
async function start(t: Test, argv: readonly string[]) {
  const cwd = await createFolder(t)
  const demo = spawn(...withoutTapHooks(process.execPath, [executable, 'demo', '--json', ...argv]), {
    cwd,
    env: { ...process.env, TMPDIR: cwd },
  })
  t.teardown(() => demo.kill('SIGKILL'))
  let [out, err] = ['', '']
  demo.stdout.on('data', chunk => (out += String(chunk)))
  demo.stderr.on('data', chunk => (err += String(chunk)))
  const news = (): DemoUpdate[] =>
    out
      .split('\n')
      .slice(0, -1)
      .map(line => JSON.parse(line) as DemoUpdate)
  const pids = (): Set<number> =>
    new Set(
      news()
        .flatMap(said => (said.event === 'picture' ? said.nodes : []))
        .flatMap(({ pid }) => (pid === null ? [] : [pid])),
    )
  return { cwd, demo, err: () => err, news, pids, ended: once(demo, 'close').then(([code]) => code) }
}

const isAlive = (pid: number): boolean => {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

t.test('a node is killed and comes back, and every acknowledged deposit is on every node once', async t => {
  const { cwd, err, news, pids, ended } = await start(t, ['--seconds', '1', '--rate', '10'])
  t.equal(await ended, 0, err())
  const told = news()
  const phases = ['start', 'deposit', 'kill', 'restart', 'compare']
  t.strictSame(
    told.flatMap(said => (said.event === 'phase' ? [said.phase] : [])),
    phases,
  )
  t.strictSame(
    told.flatMap(said => (said.event === 'result' ? [said.phase] : [])),
    phases.slice(0, -1),
  )
  const [end] = told.flatMap(said => (said.event === 'end' ? [said] : []))
  t.match(end, { ok: true, unanswered: 0 })
  const { acknowledged = 0, nodes } = end ?? {}
  t.ok(acknowledged > 0, `${acknowledged} deposits`)
  t.strictSame(
    nodes,
    ['node-1', 'node-2', 'node-3'].map(name => ({ name, readModel: acknowledged, history: acknowledged })),
  )
  t.ok(pids().size >= 3, 'processes of their own')
  t.notOk([...pids()].some(isAlive), 'no process is left')
  t.strictSame(readdirSync(cwd), [], 'no folder is left')
})

t.test('Ctrl-C ends it at once, and leaves no process and no folder', async t => {
  const { cwd, demo, err, pids, ended } = await start(t, [])
  const deadline = performance.now() + 60_000
  while (pids().size === 0 && performance.now() < deadline) await new Promise(done => setTimeout(done, 20))
  const [pid = 0] = pids()
  t.ok(isAlive(pid), 'a node is starting')
  demo.kill('SIGINT')
  t.equal(await ended, 130, 'the exit code of a process that SIGINT ended')
  t.equal(err(), '')
  t.notOk(isAlive(pid))
  t.strictSame(readdirSync(cwd), [])
})

t.test('--keep leaves the folder of the nodes, and names it', async t => {
  const { cwd, demo, news, pids, ended } = await start(t, ['--keep'])
  await eventually(async () => pids().size > 0, 'a node is starting')
  demo.kill('SIGINT')
  await ended
  t.strictSame(
    news().filter(({ event }) => event === 'kept'),
    readdirSync(cwd).map(name => ({ event: 'kept', folder: join(cwd, name) })),
  )
  t.equal(readdirSync(cwd).length, 1)
})

t.test('a node whose demo was killed is told to stop', async t => {
  // A process that is not our parent, as after its end.
  process.env[parentVariable] = '0'
  t.teardown(() => delete process.env[parentVariable])
  // The watch alone keeps no process alive.
  const alive = setTimeout(() => {}, 60_000)
  let forget = (): void => {}
  const told = new Promise(resolve => {
    forget = processIo().onStopSignal(resolve)
  })
  t.equal(await told, 'SIGTERM')
  forget()
  clearTimeout(alive)
})

t.test('what is missing or too much is an end with 1, and is named', async t => {
  const books = (readModel: number, history = 10, unanswered = 0) =>
    judge({ acknowledged: 10, unanswered, nodes: [{ name: 'a', readModel, history }] })
  t.match(books(10), { ok: true, text: /^10 deposits were acknowledged, and every node has them/ })
  t.match(books(8), { ok: false, text: /but 2 are missing in the read model of a\.$/ })
  t.match(books(10, 13), { ok: false, text: /but 3 are surplus in the history of a\.$/ })
  t.match(books(12, 12, 2), { ok: true, text: /\(2 more got no answer, and may or may not be stored\)/ })
  t.match(books(11, 12, 2), { ok: false, text: /but the nodes do not agree\.$/ })
})

const picture = (acknowledged: number): DemoUpdate => ({
  event: 'picture',
  seconds: acknowledged,
  acknowledged,
  perSecond: 1,
  nodes: [{ name: 'node-1', state: 'up', pid: 7, leads: 32, sum: acknowledged }],
})
const result: DemoUpdate = { event: 'result', phase: 'start', text: 'It runs.', figures: {} }

t.test('a terminal shows one picture, below what stays; a file gets lines', async t => {
  const terminal = createMemoryIo('/', { isTTY: true, env: { NO_COLOR: '1' } })
  const tell = createDemoReport(terminal, false)
  for (const news of [picture(1), result, picture(2)]) await tell(news)
  const shown = [
    '',
    'node    state          leads  sum of all balances',
    'node-1  up, process 7  32     1',
    'deposits: 1 per second, 1 acknowledged  1 s; Ctrl-C stops it',
    '',
  ]
  const [first = '', second = '', third = ''] = terminal.out().split('\u001b[J').slice(1)
  t.strictSame(
    first.split('\n'),
    [...shown.slice(0, -1), '\u001b[1G\u001b[4A'],
    'the cursor goes back over all of it',
  )
  t.strictSame(second.split('\n'), ['→ It runs.', ...shown.slice(0, -1), '\u001b[1G\u001b[4A'])
  t.match(third, /^\nnode .*\nnode-1 .* 2\n/)

  const file = createMemoryIo('/')
  const tellFile = createDemoReport(file, false)
  for (const news of [picture(1), result, picture(2), picture(4)]) await tellFile(news)
  t.equal(
    file.out(),
    '    1 s | 1/s | 1 acknowledged | leads 32 | sums 1\n→ It runs.\n    4 s | 1/s | 4 acknowledged | leads 32 | sums 4\n',
  )
})
