// A whole node whose files share real threads.
import { existsSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import t, { type Test } from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import type { LogFields } from '../../../src/core/log.ts'
import { startNode } from '../../../src/node/start-node.ts'
import type { PoolLimits } from '../../../src/plugin/sharing/pool-limits.ts'
import { add, createPlace } from '../../readers/reactions/on-a-node.ts'
import { counter } from '../../support/counter.ts'
import { eventually } from '../../support/eventually.ts'
import { testTiming } from '../../support/test-timing.ts'

t.setTimeout(300_000)

/** `onEvent` is source text that runs for each event. With `onError: 'stop'`, any blame would show. */
const query = (name: string, { onEvent = '', head = '', answers = '' } = {}): string => `
import { threadId } from 'node:worker_threads'
import { existsSync, writeFileSync } from 'node:fs'
${head}
export default {
  name: '${name}', onError: 'stop',
  init: db => db.exec('create table if not exists seen (id text)'),
  handle(id, events, { db }) {
    for (const event of events) { ${onEvent}; db.prepare('insert into seen values (?)').run(event.id) }
  },
  answer: { count: db => db.prepare('select count(*) from seen').pluck().get(), thread: () => threadId, ${answers} },
}`

const handler = (name: string, onEvent = ''): string => `
import { note } from './_note.ts'
export default { name: '${name}', async handle(event, { attempt }) {
  ${onEvent}
  note('${name}', event.sequence + ' in attempt ' + attempt)
} }`

function setUp(t: Test, files: Record<string, string>, limits: Partial<PoolLimits> = {}) {
  const place = createPlace(t)
  place.write(files)
  const lines: { readonly fields: LogFields; readonly message: string }[] = []
  const write = (fields: LogFields, message: string): void => void lines.push({ fields, message })
  async function start(options: { sharedThreads?: number } = { sharedThreads: 1 }): Promise<NodeApi> {
    const node = await startNode(
      {
        topic: 'test',
        dataDirectory: join(place.folder, 'data'),
        configDirectory: join(place.folder, 'config'),
        partitions: 1,
        aggregates: [counter],
        timing: testTiming,
        log: { debug() {}, info: write, warn: write, error: write },
        ...options,
      },
      // Unless a test is about blocking, a slow machine must not look like it.
      { sharedThreads: { trialMs: 0, reviewMs: 100, blockMsMax: 60_000, stallMsMax: 60_000, ...limits } },
    )
    t.teardown(() => node.close())
    return node
  }
  return { place, start, lines }
}

const ask = (node: NodeApi, name: string, question: string): Promise<unknown> =>
  node.query(name, question, {}, { after: 'now', timeoutMs: 60_000 })

/** Waits until this many files share threads, and exactly these run alone. */
async function untilPlaced(node: NodeApi, files: number, alone: readonly string[] = []): Promise<void> {
  let found = ''
  await eventually(
    async () => {
      const status = (await node.status()).node.sharedThreads
      found = JSON.stringify([status?.files, status?.alone.map(one => `${basename(one.file)} ${one.reason}`)])
      return found === JSON.stringify([files, alone])
    },
    () => `the files are placed, but they are ${found}`,
  )
}

t.test('files share a thread, but not the modules that they import', async t => {
  const withHelper = (name: string): string =>
    query(name, {
      head: `import { state } from './_state.ts'; state.owners.push('${name}')`,
      answers: `state: () => state, print() { console.log('printed by ${name}'); return null }`,
    })
  const { place, start, lines } = setUp(t, {
    'queries/_state.ts': `export const state = { version: 1, owners: [] as string[] }`,
    'queries/a.ts': withHelper('a'),
    'queries/b.ts': withHelper('b'),
    'queries/c.ts': query('c'),
    'queries/old.ts': query('old', { head: `import './_old.cjs'` }),
    'queries/_old.cjs': 'module.exports = {}',
  })
  const before = await start({})
  await add(before, 'x')
  t.not(
    await ask(before, 'a', 'thread'),
    await ask(before, 'b', 'thread'),
    'the default is a thread per file',
  )
  t.equal((await before.status()).node.sharedThreads, undefined)
  for (const name of ['c', 'old']) await ask(before, name, 'count')
  await before.close()
  const storedCode = (): string => readFileSync(join(place.folder, 'data/queries/code/a.ts.json'), 'utf8')
  const stored = storedCode()

  lines.length = 0
  const node = await start()
  await untilPlaced(node, 3, ['old.ts commonjs'])
  const thread = await ask(node, 'c', 'thread')
  t.equal(await ask(node, 'a', 'thread'), thread)
  t.same(await ask(node, 'b', 'state'), { version: 1, owners: ['b'] })
  t.equal(storedCode(), stored)
  t.notMatch(JSON.stringify(lines), /rebuil/, 'the setting causes no rebuild')
  await ask(node, 'b', 'print')
  t.match(lines.find(({ message }) => message === 'printed by b')?.fields, { query: 'b' })

  place.write({ 'queries/_state.ts': `export const state = { version: 2, owners: [] as string[] }` })
  for (const name of ['a', 'b'])
    await eventually(
      async () => JSON.stringify(await ask(node, name, 'state')).includes('2'),
      `${name} is reloaded`,
    )
  await untilPlaced(node, 3, ['old.ts commonjs'])
  t.not(await ask(node, 'c', 'thread'), thread, 'the thread that held the old code has ended')
  t.same(await ask(node, 'a', 'state'), { version: 2, owners: ['a'] })
  t.equal(await ask(node, 'a', 'count'), 1)
})

t.test('a restart needs no second trial, and a handler that moves keeps its code', async t => {
  const files = {
    'handlers/a.ts': handler('a'),
    'handlers/b.ts': handler('b', 'if (event.data.by === 2 && attempt === 1) process.exit(3)'),
  }
  const limits = { trialMs: 0 }
  const { place, start } = setUp(t, files, limits)
  const before = await start()
  await untilPlaced(before, 2)
  await before.close()
  limits.trialMs = 600_000
  const node = await start()
  await untilPlaced(node, 2)
  await add(node, 'x', 1)
  await eventually(() => place.notes('a').length === 1, 'a has loaded')
  place.write({ 'handlers/a.ts': handler('a', `throw new Error('not deployed yet')`) })
  await add(node, 'x', 2)
  await untilPlaced(node, 1, ['b.ts failed'])
  await add(node, 'x', 3)
  await eventually(() => place.notes('a').includes('3 in attempt 1'), 'a continues')
  await eventually(() => place.notes('b').length === 3, 'b continues')
  t.same(
    place.notes('b'),
    ['1 in attempt 1', '2 in attempt 2', '3 in attempt 1'],
    'only its crash alone counts',
  )
})

t.test('files that loop or crash are found, and their neighbours lose nothing', async t => {
  const once = (by: number, action: string): string =>
    `if (event.data.by === ${by} && !existsSync(marker + ${by})) { writeFileSync(marker + ${by}, ''); ${action} }`
  const { place, start } = setUp(t, {}, { blockMsMax: 2000 })
  const marker = join(place.folder, 'marker')
  const head = `const marker = ${JSON.stringify(marker)}`
  const slowAnswer = `async slow() {
    if (existsSync(marker)) return 'answered'
    writeFileSync(marker, '')
    await new Promise(() => {})
  }`
  place.write({
    'queries/good.ts': query('good', { head, answers: slowAnswer }),
    'queries/loops.ts': query('loops', { head, onEvent: once(1, 'for (;;) {}') }),
    'queries/rejects.ts': query('rejects', {
      head,
      onEvent: once(2, `Promise.reject(new Error('rejected'))`),
    }),
    'queries/throws.ts': query('throws', {
      head,
      onEvent: once(3, `setTimeout(() => { throw new Error('thrown') }, 10)`),
    }),
  })
  const node = await start()
  await untilPlaced(node, 4)
  const interrupted = ask(node, 'good', 'slow')
  await eventually(() => existsSync(marker), 'the answer has begun')
  const failed: string[] = []
  for (const [index, name] of ['loops', 'rejects', 'throws'].entries()) {
    await add(node, 'x', index + 1)
    failed.push(`${name}.ts failed`)
    await untilPlaced(node, 3 - index, failed)
  }
  t.equal(await interrupted, 'answered')
  for (const name of ['good', 'loops', 'rejects', 'throws']) t.equal(await ask(node, name, 'count'), 3, name)
  const status = await node.status()
  t.match(status.queries[0], { name: 'good', lastError: null })
  t.match(status.node.sharedThreads?.alone, [
    { detail: /blocked the thread/ },
    { detail: 'rejected' },
    { detail: 'thrown' },
  ])
})

t.test('a file that leaks is found', async t => {
  const leak =
    'if (event.data.by === 2) kept.push(setTimeout(() => kept.push(Buffer.alloc(600 * 2 ** 20, 1))))'
  const { start, lines } = setUp(t, {
    'queries/good.ts': query('good'),
    'queries/leaks.ts': query('leaks', { head: 'const kept = []', onEvent: leak }),
  })
  const node = await start()
  await untilPlaced(node, 2)
  await add(node, 'x', 2)
  await eventually(
    () => lines.some(({ message }) => /MiB of memory.*smaller groups/.test(message)),
    'the split',
  )
  await add(node, 'x', 2)
  await untilPlaced(node, 1, ['leaks.ts failed'])
  t.equal(await ask(node, 'good', 'count'), 2)
  t.match((await node.status()).queries[0], { name: 'good', lastError: null })
})

t.test('the timers of a trial end with it, even if other files wait for a trial', async t => {
  const ticking = `import { note } from './_note.ts'
    import { threadId } from 'node:worker_threads'
    note('loads', String(threadId))
    setInterval(() => note('ticks', String(threadId)), 5)
    export default { name: 'a', handle() {} }`
  const { place, start } = setUp(t, { 'handlers/a.ts': ticking }, { trialsMax: 0, reviewMs: 600_000 })
  const node = await start()
  await untilPlaced(node, 1)
  await eventually(() => place.notes('loads').length === 2, 'it has loaded twice')
  const shared = place.notes('loads')[1]
  const isOnlyShared = (): boolean =>
    place
      .notes('ticks')
      .slice(-20)
      .filter(id => id === shared).length === 20
  await t.resolves(eventually(isOnlyShared, 'only the shared thread ticks'))
})

t.test(
  'a file that fails only beside a neighbour keeps a thread of its own, and never counts as failed',
  async t => {
    const head =
      "if (globalThis.isRegistered) throw new Error('already registered'); globalThis.isRegistered = true"
    const { start, lines } = setUp(t, {
      'queries/a.ts': query('a', { head }),
      'queries/b.ts': query('b', { head }),
      'handlers/c.ts': `${head}; export default () => {}`,
      'handlers/d.ts': `${head}; export default () => {}`,
    })
    const node = await start()
    const placed = async () => (await node.status()).node.sharedThreads
    await eventually(async () => {
      const { files, alone } = await placed()
      return files <= 2 && files + alone.filter(({ reason }) => reason === 'failed').length === 4
    }, 'each file shares a thread or has its own for good')
    for (const { detail } of (await placed()).alone)
      t.match(detail, /beside other files: .*already registered/)
    t.not(await ask(node, 'a', 'thread'), await ask(node, 'b', 'thread'))
    t.strictSame(
      lines.filter(({ message }) => message.includes('retrying in')),
      [],
    )
  },
)
