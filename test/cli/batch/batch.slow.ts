// send-command --batch: order, spreading, retries, failover, and what it says in the end.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable, Writable } from 'node:stream'
import t, { type Test } from 'tap'
import { lineBytesMax } from '../../../src/api/input/read-lines.ts'
import { run } from '../../../src/cli/main.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { silentLog } from '../../../src/core/log.ts'
import { type ControlServer, createControlServer } from '../../../src/server/control-server.ts'
import { gather } from '../../support/gather.ts'
import { type CliResult, createFolder, createMemoryIo, runCli } from '../../support/memory-io.ts'
import { type ObservedNode, observeCommands, startMemoryNode } from '../../support/memory-node.ts'

/** One node behind a control socket for each name, so that the CLI sees several members of one cluster. */
async function setUp(t: Test, names: readonly string[] = ['data']) {
  const cwd = await createFolder(t)
  const cluster = await startMemoryNode(t, { queries: [] })
  const servers = new Map<string, ControlServer>()
  const nodes: ObservedNode[] = []
  const serve = async (name: string): Promise<ObservedNode> => {
    const node = observeCommands(cluster)
    nodes.push(node)
    const socketPath = join(cwd, name, 'control.sock')
    servers.set(name, await createControlServer({ node, socketPath, log: silentLog }))
    return node
  }
  for (const name of names) {
    await mkdir(join(cwd, name))
    await serve(name)
  }
  t.teardown(() => Promise.all([...servers.values()].map(server => server.close())))
  const batch = (lines: readonly unknown[] | Readable, ...argv: string[]): Promise<CliResult> => {
    const stdin =
      lines instanceof Readable ? lines : `${lines.map(line => JSON.stringify(line)).join('\n')}\n`
    return runCli(cwd, ['send-command', '--batch', '-', '--json', ...argv], { stdin })
  }
  const targets = names.flatMap(name => ['--data-dir', name])
  return { cwd, nodes, servers, serve, batch, targets, first: nodes[0] as ObservedNode }
}

const add = (id: string, data: object = { by: 0 }) => ({ type: 'counter', id, command: 'Add', data })
/** A batch repeats a line under the same id if the node stalls for five seconds, as it may on a busy machine. */
const firstAttempts = ({ executed }: ObservedNode) =>
  [...Map.groupBy(executed, ({ options }) => options.commandId).values()].map(([attempt]) => attempt)
const parse = ({ out }: CliResult): { [key: string]: unknown; line: number }[] =>
  out
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))

t.test('all accepted: an outcome for each line, the summary last, exit 0', async t => {
  const { batch, cwd } = await setUp(t)
  const ran = await batch([add('a'), add('b'), { ...add('a'), commandId: 'mine', metadata: { user: 'ann' } }])
  t.equal(ran.code, 0)
  const lines = parse(ran)
  t.match(lines.at(-1), { summary: { accepted: 3, rejected: 0, failed: 0, seconds: Number } })
  t.match(
    lines.find(({ line }) => line === 3),
    { type: 'accepted', commandId: 'mine', sequence: 2, events: [{ metadata: { user: 'ann' } }] },
  )
  await writeFile(join(cwd, 'empty.ndjson'), '\n\n')
  const empty = await runCli(cwd, ['send-command', '--batch', 'empty.ndjson'])
  t.match(empty, { code: 0, err: '--batch empty.ndjson is empty' })
  t.match(empty.out, /^0 accepted, 0 rejected, 0 failed/)
})

t.test('a line that may be that long is no trouble for those beside it', async t => {
  const { batch } = await setUp(t)
  const beside = Array.from({ length: 20 }, (_, place) => add(`b${place}`))
  const empty = add('a', { by: 0, note: '' })
  const note = 'x'.repeat(lineBytesMax - JSON.stringify(empty).length)
  const ran = await batch([...beside, add('a', { by: 0, note }), ...beside])
  t.match(parse(ran).at(-1), { summary: { accepted: 41, rejected: 0, failed: 0 } })
})

t.test('a line that says how long it may take is heard', async t => {
  const { batch, first } = await setUp(t)
  t.equal((await batch([{ ...add('a'), timeoutMs: 8765 }, add('b')], '--timeout', '30s')).code, 0)
  const timeoutOf = (id: string): number =>
    first.executed.find(({ key }) => key.endsWith(id))?.options.timeoutMs ?? 0
  t.ok(timeoutOf('a') <= 8765, `${timeoutOf('a')} ms`)
  t.ok(timeoutOf('b') > 8765, `${timeoutOf('b')} ms`)
})

t.test('commands of one aggregate are sent in order, those of others meanwhile', async t => {
  const { batch, first } = await setUp(t)
  // The node receives several commands of one aggregate at a time, so the limit applies to aggregates.
  const running = new Set<number>()
  const runningAggregates = (): number => new Set([...running].map(place => place % 20)).size
  let runningMax = 0
  const { promise: allRunning, resolve: reached } = Promise.withResolvers<void>()
  first.before(async ({ data }) => {
    const { place } = data as { place: number }
    running.add(place)
    runningMax = Math.max(runningMax, runningAggregates())
    if (runningMax >= 8) reached()
    // The first wait for each other: with fewer than eight at a time they would wait until their deadline.
    await allRunning
    await new Promise(done => setTimeout(done, (place * 7) % 5))
    running.delete(place)
  })
  const lines = Array.from({ length: 400 }, (_, place) => add(`a${place % 20}`, { by: 0, place }))
  const ran = await batch(
    lines.map((line, place) => ({ ...line, commandId: `${place}` })),
    '--concurrency',
    '8',
  )
  t.equal(ran.code, 0)
  t.equal(runningMax, 8)
  for (let id = 0; id < 20; id += 1) {
    const events = await first.loadEvents('counter', `a${id}`)
    t.strictSame(
      events.map(({ commandId }) => Number(commandId)),
      Array.from({ length: 20 }, (_, round) => id + 20 * round),
    )
  }
  const places = new Map<string, number>()
  for (const { key, command } of firstAttempts(first)) {
    const { place } = command.data as { place: number }
    if (place <= (places.get(key) ?? -1)) t.fail(`${place} of ${key} came late`)
    places.set(key, place)
  }
})

t.test('--metadata is that of all lines, and what a line says itself goes before it', async t => {
  const { batch, first } = await setUp(t)
  const own = { ...add('b'), metadata: { user: 'ben', via: 'file' } }
  t.equal((await batch([add('a'), own], '--metadata', 'user=ann', '--metadata', 'job=7')).code, 0)
  t.strictSame(
    firstAttempts(first).map(({ options }) => options.metadata),
    [
      { user: 'ann', job: '7' },
      { user: 'ben', job: '7', via: 'file' },
    ],
  )
})

t.test('commands of one aggregate go together, in their order', async t => {
  const { batch, first } = await setUp(t)
  let requests = 0
  const count = (): void => {
    requests += 1
  }
  subscribe('undici:request:create', count)
  t.teardown(() => unsubscribe('undici:request:create', count))
  // More than are read ahead.
  const lines = Array.from({ length: 500 }, (_, place) => add('a', { by: 0, place }))
  t.match(parse(await batch(lines, '--concurrency', '10')).at(-1), { summary: { accepted: 500 } })
  t.strictSame(
    firstAttempts(first).map(({ command }) => (command.data as { place: number }).place),
    lines.map((_, place) => place),
  )
  t.ok(requests < 20, `${requests} requests`)
})

t.test('what is lost on the way together is sent again, in its order', async t => {
  const { batch, first } = await setUp(t)
  let failures = 0
  first.before(command => {
    const { place } = command.data as { place: number }
    if (place !== 100 || failures === 3) return
    failures += 1
    throw new GlynError('UNAVAILABLE', 'an election')
  })
  const lines = Array.from({ length: 300 }, (_, place) => ({
    ...add('a', { by: 0, place }),
    metadata: { place: `${place}` },
  }))
  t.match(parse(await batch(lines)).at(-1), { summary: { accepted: 300, failed: 0 } })
  const events = await first.loadEvents('counter', 'a')
  t.strictSame(
    events.map(({ metadata }) => metadata['place']),
    lines.map(({ metadata }) => metadata.place),
  )
})

t.test('what went together with a line that failed is not called unsent', async t => {
  const { batch, first } = await setUp(t)
  first.before(command => {
    if ((command.data as { place: number }).place === 10) throw new GlynError('UNAVAILABLE', 'an election')
  })
  const lines = Array.from({ length: 20 }, (_, place) => add('a', { by: 0, place }))
  // Only the one that fails has little time.
  const outcomes = parse(
    await batch(lines.map((line, place) => (place === 10 ? { ...line, timeoutMs: 1000 } : line))),
  )
  const messageOf = (line: number) =>
    (outcomes.find(outcome => outcome.line === line) as { error?: { message: string } }).error?.message
  t.match(
    messageOf(12),
    /^sent without an answer; send it again with its commandId and --retry, because line 11/,
  )
})

t.test('a file that is sent again with --retry is marked, line by line', async t => {
  const { batch, first } = await setUp(t)
  const lines = [
    { ...add('a', { by: 1 }), commandId: 'one' },
    { ...add('b', { by: 1 }), commandId: 'two' },
  ]
  t.equal((await batch(lines)).code, 0)
  const again = await batch(lines, '--retry')
  t.match(parse(again), [{ replayed: true }, { replayed: true }, { summary: { accepted: 2 } }])
  t.same(
    first.executed.map(({ options }) => options.retry === true),
    [false, false, true, true],
  )
  const mistake = await batch([add('a')], '--retry')
  t.match(mistake, { code: 2, err: /line 1: commandId is missing; allowed with --retry/ })
})

t.test('the summary counts the lines that an earlier run has executed', async t => {
  const { batch, cwd, first } = await setUp(t)
  const row = (number: number, by: number) => ({ ...add('a', { by }), commandId: `row-${number}` })
  t.match(parse(await batch([row(1, 10), row(2, 20)])).at(-1), { summary: { accepted: 2, replayed: 0 } })
  const longer = [row(1, 10), row(2, 20), row(3, 300), row(3, 300)]
  const ran = await batch(longer)
  t.match(parse(ran).at(-1), { summary: { accepted: 4, replayed: 2 } }, 'row 3 was executed by this run')
  t.same([ran.code, ran.err], [0, ''])
  const { out } = await runCli(cwd, ['send-command', '--batch', '-'], { stdin: JSON.stringify(longer) })
  t.match(out, /^4 accepted, 0 rejected, 0 failed in .*; 4 of the accepted were replayed from an earlier run/)
  t.match(await first.loadAggregate('counter', 'a'), { state: { total: 330 } })
})

t.test('a line that this run had to resend does not count as replayed', async t => {
  const { batch, first } = await setUp(t)
  const { execute } = first
  let attempts = 0
  first.execute = async (...call) => {
    const outcome = await execute(...call)
    attempts += 1
    if (attempts === 1) throw new GlynError('UNAVAILABLE', 'the answer was lost')
    return outcome
  }
  const ran = await batch([{ ...add('a', { by: 1 }), commandId: 'one' }])
  t.match(parse(ran), [{ replayed: true }, { summary: { accepted: 1, replayed: 0 } }])
})

t.test('a different line with a used id fails', async t => {
  const { batch } = await setUp(t)
  const line = (id: string, by: number) => ({ ...add(id, { by }), commandId: 'monday' })
  const ran = await batch([line('a', 1), line('b', 2), line('a', 1), line('a', 2)])
  t.match(
    parse(ran).find(({ line }) => line === 4),
    { error: { code: 'COMMAND_ID_REUSED' } },
  )
  t.match([ran.code, parse(ran).at(-1)], [1, { summary: { accepted: 3, failed: 1 } }])
})

t.test('a rejection by the domain exits 3, a name that is unknown 2, unavailability 4', async t => {
  const { batch, first } = await setUp(t)
  const rejected = await batch([add('a'), add('b', { by: 2000 })])
  t.equal(rejected.code, 3)
  t.match(parse(rejected).at(-1), { summary: { accepted: 1, rejected: 1, failed: 0 } })
  const unknown = await batch([add('a'), { ...add('b'), command: 'Nonsense' }])
  t.equal(unknown.code, 2)
  t.match(
    parse(unknown).find(({ line }) => line === 2),
    { type: 'failed', error: { code: 'UNKNOWN_COMMAND' }, commandId: String },
  )
  first.before(command => {
    if ((command.data as { fails?: boolean }).fails) throw new GlynError('UNAVAILABLE', 'no majority')
  })
  const failing = { ...add('a', { by: 0, fails: true }), timeoutMs: 2000 }
  const unavailable = await batch([failing, add('a', { by: 0 }), add('b'), add('c', { by: 2000 })])
  t.equal(unavailable.code, 4)
  t.match(parse(unavailable).at(-1), { summary: { accepted: 1, rejected: 1, failed: 2 } })
  // The last attempt has what is left of the time: a node that stood still for longer than that refuses it.
  const { code } = (parse(unavailable).find(({ line }) => line === 1)?.['error'] ?? {}) as { code?: string }
  t.match(code, /^(UNAVAILABLE|TIMEOUT)$/)
  t.match(
    parse(unavailable).find(({ line }) => line === 2),
    { error: { code, message: /not sent, because line 1/ } },
    'what follows an unknown outcome in the same aggregate is not sent',
  )
})

t.test('a line that cannot be read ends the batch, after what was under way', async t => {
  const { cwd, first } = await setUp(t)
  const cases: [string, RegExp][] = [
    ['{"type":', /line 2: "\{\\"type\\":" is not JSON/],
    ['{"type":"counter","id":"b"}', /line 2: command is undefined; allowed: a string/],
    [
      '{"type":"counter","id":"b","comand":"Add"}',
      /line 2: "comand" is not a field of a command; allowed: type, id, command/,
    ],
    ['[]', /line 2: the command is \[\]; allowed: an object/],
    ['{"type":"counter","id":"b","command":"Add","metadata":{"a":1}}', /line 2: metadata a is 1; allowed: /],
  ]
  for (const [line, text] of cases) {
    const before = firstAttempts(first).length
    const stdin = `${JSON.stringify(add('a'))}\n${line}\n${JSON.stringify(add('c'))}\n`
    const ran = await runCli(cwd, ['send-command', '--batch', '-'], { stdin })
    t.equal(ran.code, 2)
    t.match(ran.err, text)
    t.match(ran.out, /^1 accepted/)
    t.equal(firstAttempts(first).length, before + 1)
  }
})

t.test('files that Windows and spreadsheets write are read, or the line says what to do', async t => {
  const { cwd, first } = await setUp(t)
  const text = `\ufeff${JSON.stringify(add('a'))}\r\n\r\n${JSON.stringify(add('b'))}\r\n\r\n`
  const send = async (bytes: string | Buffer): Promise<CliResult> => {
    await writeFile(join(cwd, 'windows.ndjson'), bytes)
    return await runCli(cwd, ['send-command', '--batch', 'windows.ndjson'])
  }
  t.match(await send(text), { code: 0, out: /^2 accepted/ })
  const refused = { code: 2, err: /the input is not UTF-8 text \(line 1\).*UTF-16.*save it as UTF-8/ }
  t.match(await send(Buffer.from(text, 'utf16le')), refused, 'PowerShell')
  t.match(await send(Buffer.from(text.slice(1), 'utf16le')), refused, 'without a byte order mark')
  t.match(await send(text.replaceAll(/\r?\n/g, '\r')), { code: 0, out: /^2 accepted/ }, 'an old Mac')
  const list = JSON.stringify([add('a')], null, 2)
  t.match(await send(`\n ${list}\n`), { code: 0, out: /^1 accepted/ })
  t.match(await send(list.slice(0, -1)), { code: 2, err: /the list: .* is not JSON/ })
  t.match(await send(JSON.stringify([add('a'), 7])), { out: /^1 accepted/, err: /item 2: the command is 7/ })
  t.match(await send(JSON.stringify(add('a'), null, 2)), {
    code: 2,
    err: /line 1: .* ends on another line; allowed/,
  })
  const latin = `${JSON.stringify(add('a'))}\n${JSON.stringify(add('müller'))}\n`
  const misread = await send(Buffer.from(latin, 'latin1'))
  t.match(misread, { code: 2, out: /^1 accepted/, err: /is not UTF-8 text \(line 2\)/ })
  await writeFile(join(cwd, 'data.json'), '\ufeff{"by":7}\r\n')
  const ran = await runCli(cwd, ['send-command', 'counter', 'a', 'Add', '--data', '@data.json'])
  t.equal(ran.code, 0)
  t.match(first.executed.at(-1)?.command, { data: { by: 7 } })
  await writeFile(join(cwd, 'data.json'), Buffer.from('{"name":"Müller"}', 'latin1'))
  const other = await runCli(cwd, ['send-command', 'counter', 'a', 'Add', '--data', '@data.json'])
  t.match(other, { code: 2, err: /--data @data.json is not UTF-8/ })
})

t.test('a slow reader of the outcomes is waited for, without a warning', async t => {
  const { cwd } = await setUp(t)
  const warnings: Error[] = []
  const onWarning = (warning: Error): void => void warnings.push(warning)
  process.on('warning', onWarning)
  t.teardown(() => process.off('warning', onWarning))
  let out = ''
  const slow = new Writable({
    highWaterMark: 10,
    write(chunk, _, done) {
      out += String(chunk)
      setImmediate(done)
    },
  })
  const stdin = Array.from({ length: 100 }, (_, id) => `${JSON.stringify(add(`a${id}`))}\n`).join('')
  const io = createMemoryIo(cwd, { stdin })
  t.equal(await run(['send-command', '--batch', '-', '--json'], { ...io, stdout: slow }), 0)
  t.match(out, /"accepted":100/)
  t.same(warnings, [])
})

t.test('a folder in the place of a file is a mistake of whoever called', async t => {
  const { cwd } = await setUp(t)
  const ran = await runCli(cwd, ['send-command', '--batch', 'data'])
  t.match(ran, { code: 2, err: /--batch data cannot be read: .*directory/ })
})

t.test('reading waits while commands are under way: memory is bounded', async t => {
  const { batch, first } = await setUp(t)
  let release: () => void = () => {}
  const held = new Promise<void>(resolve => {
    release = resolve
  })
  first.before(() => held)
  let produced = 0
  const source = Readable.from(
    (function* () {
      for (; produced < 1000; produced += 1) yield `${JSON.stringify(add(`a${produced}`))}\n`
    })(),
  )
  const ended = batch(source, '--concurrency', '4')
  let before = -1
  while (before !== produced || produced === 0) {
    before = produced
    await new Promise(done => setTimeout(done, 50))
  }
  t.ok(produced < 500, `${produced} lines read with 4 under way`)
  t.ok(firstAttempts(first).length <= 4)
  release()
  t.equal((await ended).code, 0)
  t.equal(firstAttempts(first).length, 1000)
})

t.test(
  'with several nodes, one after the other dies and returns: every command is done, none twice',
  async t => {
    const names = ['n1', 'n2', 'n3']
    const { batch, first, servers, serve, targets } = await setUp(t, names)
    const lines = Array.from({ length: 1500 }, (_, place) => add(`a${place % 50}`, { by: 1, place }))
    let deaths = 0
    const source = Readable.from(
      (async function* () {
        for (const [place, line] of lines.entries()) {
          yield `${JSON.stringify(line)}\n`
          if (place % 150 !== 149) continue
          // The server that was down returns, and the next one goes down while commands are under way.
          if (deaths > 0) await serve(names[(deaths - 1) % 3] ?? '')
          await servers.get(names[deaths % 3] ?? '')?.close()
          deaths += 1
        }
      })(),
    )
    const ran = await batch(source, ...targets)
    const events = await gather(first.subscribe({ from: 'start', until: 'now' }))
    t.equal(ran.code, 0, ran.err)
    t.ok(deaths > 3, `${deaths} deaths`)
    t.match(parse(ran).at(-1), { summary: { accepted: 1500, rejected: 0, failed: 0 } })
    t.equal(events.length, 1500)
    t.equal(new Set(events.map(event => event.commandId)).size, 1500)
    for (let id = 0; id < 50; id += 1) {
      const places = events.filter(event => event.aggregate.id === `a${id}`).map(event => event.sequence)
      t.strictSame(
        places,
        Array.from({ length: 30 }, (_, place) => place + 1),
      )
    }
  },
)

t.test('a node that answers nothing, and one that is not there, are stood in for', async t => {
  const { batch, cwd, nodes } = await setUp(t, ['n1', 'n2'])
  await mkdir(join(cwd, 'n3'))
  nodes[0]?.before(() => {
    throw new GlynError('NOT_LEADER', 'somebody else leads')
  })
  const lines = Array.from({ length: 60 }, (_, place) => add(`a${place}`))
  const ran = await batch(lines, '--data-dir', 'n1', '--data-dir', 'n2', '--data-dir', 'n3')
  t.equal(ran.code, 0)
  t.match(parse(ran).at(-1), { summary: { accepted: 60 } })
})

t.test('people get the first failures, and a summary', async t => {
  const { cwd } = await setUp(t)
  const lines = Array.from({ length: 13 }, (_, place) => add(`a${place}`, { by: 2000 }))
  const stdin = lines.map(line => JSON.stringify(line)).join('\n')
  const ran = await runCli(cwd, ['send-command', '--batch', '-'], { stdin })
  t.equal(ran.code, 3)
  t.match(ran.err, /line 1: rejected too_much: at most 1000 \(command id /)
  t.match(ran.err, /and 3 more/)
  t.match(ran.out, /^0 accepted, 13 rejected, 0 failed in /)
  const wrong = await runCli(cwd, ['send-command', '--batch', '-', 'counter'])
  t.equal(wrong.code, 2)
  t.equal((await runCli(cwd, ['send-command', '--batch', 'none.ndjson'])).code, 2)
})
