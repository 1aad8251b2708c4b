// The real watchdog stops real loops, and nothing else.
import { AsyncLocalStorage } from 'node:async_hooks'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { createNode, defineAggregate } from '../../src/index.ts'
import { directoryOf } from '../support/directory-of.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.setTimeout(180_000)

function start(scene: string): Promise<{ stdout: string; stderr: string }> {
  const program = withoutTapHooks(process.execPath, [join(import.meta.dirname, 'looping-program.ts'), scene])
  return promisify(execFile)(...program, { timeout: 60_000, killSignal: 'SIGKILL' })
}

const play = async (scene: string): Promise<unknown> => JSON.parse((await start(scene)).stdout)

t.test('each of two watchdogs stops its loops, and waiting promise callbacks still run', async t => {
  t.strictSame(await play('loops'), ['stopped', 'stopped', 'stopped', 7, 'ran', 8])
})

t.test('the globals are restored after replayed code was stopped', async t => {
  t.strictSame(await play('replaying'), ['stopped', true, true])
})

t.test('a call wakes a watchdog that sleeps', async t => {
  t.strictSame(await play('sleeping'), ['stopped', 'stopped'])
})

t.test('a stream works again after a stop in the middle of a write', async t => {
  t.equal(await play('printing'), 'stopped')
})

t.test('console.log prints an object without a prototype, beside a call and inside one', async t => {
  t.strictSame(await play('formatting'), ['printed', 'printed', 'printed'])
})

t.test('logged objects are freed, also those of a stopped call', async t => {
  t.equal(await play('retaining'), 0)
})

t.test('the process survives a stop inside a bound function, and sees no uncaught exception', async t => {
  t.strictSame(await play('bound'), ['stopped', [], false])
})

t.test('the async context of a stopped call does not leak to its caller', async t => {
  t.strictSame(await play('context'), ['stopped', 'caller'])
})

t.test('stderr names the stopped call where Node.js aborts', async t => {
  await t.rejects(start('captured'), { stderr: /bound "i": bound exceeded .*async hook stack/s })
})

t.test('stderr names the stopped call of an embedded node whose logger writes nothing', async t => {
  t.match(await start('logger'), {
    stdout: '"AGGREGATE_FAILED"',
    stderr: /^glyn-node: aggregate loan "l-1": command Pay exceeded its time limit, and was stopped$/m,
  })
})

t.test('a loop inside a worker is stopped', async t => {
  t.equal(await play('worker'), 'stopped')
})

t.test('a breakpoint does not count, and a loop is stopped while a debugger is attached', async t => {
  t.strictSame(await play('breakpoint'), ['returned', 'stopped'])
})

t.test('a suspended process does not count', async t => {
  t.equal(await play('suspended'), 'returned')
})

t.test('a slow call that returns is reported, and the quick one after it is not', async t => {
  t.strictSame(await play('slow'), ['slow'])
})

t.test('a call that blocks in native code is stopped when that returns', async t => {
  t.equal(await play('native'), 'stopped')
})

t.test('an embedded node stops a command, and keeps nothing that it has changed', async t => {
  class Total {
    cents = 0
  }
  const loan = defineAggregate({
    type: 'loan',
    emptyState: { total: new Total() },
    handle: (_state, { data }) => ({ type: 'Paid', data }),
    apply(state, { data }) {
      state.total.cents += 100
      for (let left = 100; left > 0;) left -= data.instalment
      return state
    },
  })
  const node = await createNode({
    topic: 'bank',
    dataDirectory: directoryOf(t),
    partitions: 1,
    aggregates: [loan],
    codeTimeoutMs: 500,
  })
  t.teardown(() => node.close())
  const pay = (id: string, instalment: number, timeoutMs: number) =>
    node.execute('loan', id, { type: 'Pay', data: { instalment } }, { timeoutMs })
  await node.loadAggregate('loan', 'bad', { timeoutMs: 60_000 })
  const first = node.execute('loan', 'first', { type: 'Pay', data: { instalment: 0 } })
  await t.rejects(first, { code: 'AGGREGATE_FAILED' })
  t.match(await node.loadAggregate('loan', 'new'), { state: { total: { cents: 0 } } })
  const [bad, good] = await Promise.allSettled([pay('bad', 0, 10_000), pay('good', 1, 60_000)])
  t.match(bad, { reason: { message: /aggregate loan "bad": command Pay did not return within 0.5 s/ } })
  t.match(good, { value: { sequence: 1 } })
  t.match(await node.loadAggregate('loan', 'good'), { state: { total: { cents: 100 } } })
})

t.test('a loop in one replay of a group quarantines only its aggregate', async t => {
  let loops = false
  const note = defineAggregate({
    type: 'note',
    emptyState: { count: 0 },
    handle: (_state, { data }) => ({ type: 'Noted', data }),
    apply({ count }, { data }) {
      while (loops && data.isBad);
      return { count: count + 1 }
    },
  })
  const options = { topic: 'notes', dataDirectory: directoryOf(t), partitions: 1, aggregates: [note] }
  const ids = ['a', 'bad', 'c', 'bad']
  const before = await createNode(options)
  for (const [number, id] of [...ids, 'bad'].entries())
    await before.execute(note, id, { type: 'Note', data: { isBad: number === 3 } })
  await before.close()
  const node = await createNode({ ...options, codeTimeoutMs: 500 })
  t.teardown(() => node.close())
  await node.execute(note, 'other', { type: 'Note', data: {} })
  loops = true
  const results = await Promise.allSettled(ids.map(id => node.execute(note, id, { type: 'Note', data: {} })))
  const details = { aggregate: { id: 'bad' }, sequence: 2, misfit: 'apply-failed' }
  const refused = { reason: { code: 'AGGREGATE_QUARANTINED', details } }
  t.match(results, [{ value: { sequence: 2 } }, refused, { value: { sequence: 2 } }, refused])
  t.match(await node.loadAggregate(note, 'c'), { state: { count: 2 } })
})

t.test('concurrent commands each run in the async context of their own caller', async t => {
  const users = new AsyncLocalStorage<string>()
  const note = defineAggregate({
    type: 'note',
    emptyState: {},
    handle: () => ({ type: 'Signed', data: { by: users.getStore() ?? null } }),
    apply: state => state,
  })
  const node = await createNode({ topic: 'notes', dataDirectory: null, aggregates: [note], partitions: 1 })
  t.teardown(() => node.close())
  const callers = ['ann', 'bob', null, null, 'ann']
  const sign = (id: number) => node.execute(note, `n-${id}`, { type: 'Sign', data: {} })
  for (const round of ['while the aggregates are loaded', 'when they are in memory']) {
    const outcomes = await Promise.all(
      callers.map((user, id) => (user ? users.run(user, sign, id) : sign(id))),
    )
    t.strictSame(
      outcomes.map(({ events }) => events[0].data.by),
      callers,
      round,
    )
  }
})
