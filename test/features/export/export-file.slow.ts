// The file of an export: it gives back what went in, proves itself line by line, and goes on where it was cut.
import { createReadStream, existsSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import t, { type Test } from 'tap'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { cloudEventsLines } from '../../../src/features/export/cloud-events.ts'
import { type EventSource, runningSource } from '../../../src/features/export/event-source.ts'
import { type ExportFormatName, exportFormats } from '../../../src/features/export/export-format.ts'
import { readExport } from '../../../src/features/export/export-reader.ts'
import { createExportWriter, newProgress } from '../../../src/features/export/export-writer.ts'
import {
  type ExportOptions,
  exportToFile,
  exportToStream,
  partOf,
} from '../../../src/features/export/run-export.ts'
import { checkExport, type ImportTarget, runImport } from '../../../src/features/export/run-import.ts'
import { createContentHash } from '../../../src/store/content-hash.ts'
import { gather } from '../../support/gather.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { someEvents, sourceOf } from './some-events.ts'

const signal = new AbortController().signal
const all = { from: '', types: null, signal }
const optionsOf = (format: ExportFormatName): ExportOptions => ({ ...all, format })

async function exported(events: readonly EventEnvelope[], options: ExportOptions): Promise<string> {
  let text = ''
  const put = async (more: string): Promise<void> => {
    text += more
  }
  await exportToStream(sourceOf(events), put, options)
  return text
}

const read = async (text: string | Buffer) => await gather(readExport(chunks(Buffer.from(text)), 'file'))

/** Small ones, so that lines are cut everywhere. */
async function* chunks(bytes: Buffer): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 1021) yield bytes.subarray(at, at + 1021)
}

for (const format of exportFormats) {
  t.test(`${format}: every event comes back as it was, with its command`, async t => {
    const events = someEvents({ commands: 900 })
    const text = await exported(events, optionsOf(format))
    const parts = await read(text)
    const blocks = parts.flatMap(part => (part.type === 'block' ? [part] : []))
    t.ok(blocks.length > 3, 'in several blocks')
    t.strictSame(
      blocks.flatMap(({ commands }) => commands.flat()),
      events,
    )
    const mixed = blocks
      .flatMap(({ commands }) => commands)
      .filter(command => new Set(command.map(({ commandId }) => commandId)).size !== 1)
    t.strictSame(mixed, [], 'the events of each command have one command id')
    t.equal(
      blocks.reduce((sum, { commands }) => sum + commands.length, 0),
      1800,
    )
    const [header] = parts
    t.match(header, { type: 'header', header: { format, history: 'cluster-1', scope: 'my scope' } })
    const last = parts.at(-1)
    t.match(last, { type: 'end', progress: { events: events.length, commands: 1800 } })
    for (const { firstLine, commands } of blocks)
      t.match(text.split('\n')[firstLine - 1], JSON.stringify(commands[0]?.[0]?.id).slice(1, -1))
  })

  t.test(
    `${format}: no line can be changed, lost, doubled or moved without its number being told`,
    async t => {
      const lines = (await exported(someEvents({ commands: 400 }), optionsOf(format))).trimEnd().split('\n')
      const checkpoint = lines.findIndex((line, place) => place > 0 && line.includes('"block":'))
      t.ok(checkpoint > 100)
      const fails = async (changed: readonly string[], line: number, name: string): Promise<void> => {
        const text = `${changed.join('\n')}\n`
        await t.rejects(read(text), { code: 'FILE_DAMAGED', details: { file: 'file', line } }, name)
      }
      const withLine = (place: number, change: (line: string) => string): string[] =>
        lines.map((line, at) => (at === place ? change(line) : line))
      /** Another digit in a place that is no less valid JSON. */
      const otherDigit = (line: string): string =>
        line.replace(/\d(?=\D*$)/, digit => String((Number(digit) + 1) % 10))
      for (const place of [
        0,
        1,
        2,
        57,
        checkpoint - 1,
        checkpoint,
        checkpoint + 1,
        lines.length - 2,
        lines.length - 1,
      ]) {
        await fails(withLine(place, otherDigit), place + 1, `a digit of line ${place + 1}`)
        await fails(
          withLine(place, line => `${line} `),
          place + 1,
          `a blank behind line ${place + 1}`,
        )
      }
      for (const place of [1, 57, checkpoint - 1]) {
        await fails(lines.toSpliced(place, 1), place + 1, `line ${place + 1} lost`)
        await fails(lines.toSpliced(place, 0, lines[place] ?? ''), place + 2, `line ${place + 1} doubled`)
        const swapped = lines.toSpliced(place - 1, 2, lines[place] ?? '', lines[place - 1] ?? '')
        await fails(swapped, place === 1 ? 1 : place, `lines ${place} and ${place + 1} changed places`)
      }
      await fails(lines.toSpliced(checkpoint, 1), checkpoint + 1, 'a checkpoint lost')
      await fails([...lines, '{}'], lines.length + 1, 'something behind the end')
      await fails(lines.slice(0, 100), 100, 'cut between two lines')
      const whole = `${lines.join('\n')}\n`
      for (const bytes of [0, 1, 200, whole.length >> 1, whole.length - 1])
        await t.rejects(
          read(Buffer.from(whole).subarray(0, bytes)),
          { code: 'FILE_DAMAGED' },
          `cut at ${bytes}`,
        )
      await t.rejects(read('hello\n'), /is not the header/)
      await t.resolves(read(whole))
    },
  )
}

t.test('empty lines behind the end are nothing; what another program has rewritten says so', async t => {
  const text = await exported(someEvents({ commands: 3 }), optionsOf('ndjson'))
  t.match((await read(`${text}\n\r\n  `)).at(-1), { type: 'end' })
  for (const [changed, why] of [
    [gzipSync(text), /line 1: the file is not UTF-8 text.*Unpack it/],
    [`\ufeff${text}`, /line 1: it begins with a byte order mark.*use the original export/],
    [text.replaceAll('\n', '\r\n'), /line 1: it ends with CR LF.*use the original export/],
    [Buffer.from(`\ufeff${text}`, 'utf16le'), /line 1: the file is not UTF-8 text.*UTF-16/],
  ] as const)
    await t.rejects(read(changed), { code: 'FILE_DAMAGED', message: why, details: { line: 1 } })
})

t.test('CloudEvents have what the specification asks for', async t => {
  const text = await exported(someEvents({ commands: 30 }), optionsOf('cloudevents'))
  for (const line of text.trimEnd().split('\n')) {
    const { data, ...attributes } = JSON.parse(line) as Record<string, unknown>
    t.ok(data !== undefined)
    t.match(attributes, {
      specversion: '1.0',
      id: /./,
      source: '/glyn/cluster-1/my%20scope',
      type: /./,
      datacontenttype: 'application/json',
    })
    for (const [name, value] of Object.entries(attributes)) {
      t.match(name, /^[a-z0-9]{1,20}$/)
      t.ok(
        typeof value === 'string' || (Number.isInteger(value) && Math.abs(value as number) < 2 ** 31),
        name,
      )
      // The type and the id of an event are the user's own.
      if (typeof value === 'string' && name === 'metadata')
        t.notMatch(value, /[\p{Cc}\p{Noncharacter_Code_Point}]/u, name)
    }
  }
})

t.test(
  'CloudEvents of 0.1.0, whose source had no cluster, are read, and gone on with as they began',
  async t => {
    const events = someEvents({ commands: 700 })
    const former = cloudEventsLines('/glyn/my%20scope')
    const writer = createExportWriter(former, newProgress(new Map()))
    const header = {
      version: 1,
      format: 'cloudevents',
      history: 'cluster-1',
      scope: 'my scope',
      partitions: 2,
      from: '',
      types: null,
      startedAt: '2026-11-26T04:00:00.000Z',
    }
    const whole = [writer.begin(header), ...events.map(event => writer.add(event)), writer.end()].join('')
    const parts = await read(whole)
    t.strictSame(
      parts.flatMap(part => (part.type === 'block' ? part.commands.flat() : [])),
      events,
    )
    const file = inFolder(t)
    writeFileSync(partOf(file), whole.slice(0, -1000))
    const summary = await exportToFile(sourceOf(events), file, optionsOf('cloudevents'))
    t.ok(summary.resumedAfter > 0)
    t.equal(readFileSync(file, 'utf8'), whole)
  },
)

t.test(
  'the hash is that of the events, in whatever order and format they come, and of nothing else',
  async t => {
    const events = someEvents({ commands: 60 })
    const hashOf = (some: readonly EventEnvelope[]): string => {
      const content = createContentHash()
      for (const event of some) content.add(event)
      return content.text()
    }
    const hash = hashOf(events)
    t.match(hash, /^sha256-sum:[0-9a-f]{64}$/)
    t.equal(hashOf([...events].reverse()), hash)
    t.equal(hashOf(events.map(event => ({ ...event, position: { partition: 9, index: 9 } }))), hash)
    t.not(hashOf(events.slice(1)), hash)
    const [first] = events
    if (first === undefined) throw new Error('no event')
    for (const other of [
      { data: { n: 1 } },
      { type: 'Other' },
      { version: 3 },
      { metadata: { trace: 'x' } },
      { commandId: 'c' },
      { time: new Date(0).toISOString() },
      { sequence: 5 },
      { aggregate: { type: 'counter', id: 'x' } },
    ])
      t.not(hashOf([{ ...first, ...other }, ...events.slice(1)]), hash, JSON.stringify(other))
    const half = createContentHash()
    for (const event of events.slice(0, 30)) half.add(event)
    const whole = createContentHash(half.text())
    for (const event of events.slice(30)) whole.add(event)
    t.equal(whole.text(), hash, 'it can be gone on with')
  },
)

const inFolder = (t: Test): string => join(t.testdir(), 'events.ndjson')

t.test('an interrupted export goes on where it was, whatever of its last lines is there', async t => {
  const events = someEvents({ commands: 1500 })
  for (const format of exportFormats) {
    const options = optionsOf(format)
    const file = inFolder(t)
    const expected = (await exported(events, options)).split('\n').slice(1).join('\n')
    // The first line has the moment in it, and the checkpoints prove that, too.
    const events1 = (text: string): string[] =>
      text.split('\n').filter(line => line.includes('commandid') || line.includes('commandId'))
    await t.rejects(exportToFile(sourceOf(events, { after: 3000 }), file, options), /lost/)
    t.notOk(existsSync(file), 'what is not whole has not its name')
    for (const bytes of [2, 0, 70_000, 1]) {
      const part = readFileSync(partOf(file))
      truncateSync(partOf(file), part.length - bytes)
      await t.rejects(exportToFile(sourceOf(events, { after: 300 }), file, options), /lost/)
    }
    const summary = await exportToFile(sourceOf(events), file, options)
    t.ok(summary.resumedAfter >= 500, `it did not begin anew: ${summary.resumedAfter}`)
    t.notOk(existsSync(partOf(file)))
    const text = readFileSync(file, 'utf8')
    t.strictSame(events1(text), events1(expected))
    t.match((await read(text)).at(-1), { type: 'end', progress: { events: events.length, commands: 3000 } })
    await t.rejects(exportToFile(sourceOf(events), file, options), { code: 'INVALID_ARGUMENT' })
  }
})

t.test('while one export writes a file, another one is refused it', async t => {
  const events = someEvents({ commands: 700 })
  const file = inFolder(t)
  const options = optionsOf('ndjson')
  const begun = Promise.withResolvers<void>()
  const held = Promise.withResolvers<void>()
  const slow: EventSource = {
    ...sourceOf(events),
    async *events(range) {
      begun.resolve()
      await held.promise
      yield* sourceOf(events).events(range)
    },
  }
  const first = exportToFile(slow, file, options)
  await begun.promise
  const later = exportToFile(sourceOf(someEvents({ commands: 800 })), file, options)
  await t.rejects(later, { code: 'INVALID_ARGUMENT', message: /another export .*process \d+.* is writing/ })
  held.resolve()
  t.match(await first, { events: events.length })
  t.match((await read(readFileSync(file))).at(-1), { type: 'end' })
})

t.test('a resumed export that finds nothing more is imported to its last event', async t => {
  const events = someEvents({ commands: 700 })
  const file = inFolder(t)
  await t.rejects(exportToFile(sourceOf(events, { after: 1100 }), file, optionsOf('ndjson')), /lost/)
  // Its node has stopped meanwhile, say, and its disk knows of less that is committed.
  const summary = await exportToFile(sourceOf([]), file, optionsOf('ndjson'))
  t.ok(summary.events >= 500 && summary.events === summary.resumedAfter)
  let written = 0
  const target: ImportTarget = {
    async append(appends) {
      return appends.map(({ expectedSequence, events: own }) => {
        // Further than any aggregate is: the question how far it is.
        if (expectedSequence > events.length) return { type: 'conflict', sequence: 0 }
        written += own.length
        return { type: 'appended', partition: 1, index: 1 }
      })
    },
  }
  const source = chunks(readFileSync(file))
  t.match(await runImport(source, 'file', target, { signal, timeoutMs: 1000 }), { events: summary.events })
  t.equal(written, summary.events)
})

t.test(
  'a part that was damaged is gone on with before the damage; that of another export is not',
  async t => {
    const events = someEvents({ commands: 1500 })
    const options = optionsOf('ndjson')
    const file = inFolder(t)
    await t.rejects(exportToFile(sourceOf(events, { after: 3000 }), file, options), /lost/)
    const bytes = readFileSync(partOf(file))
    bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ 1
    writeFileSync(partOf(file), bytes)
    for (const [other, why] of [
      [{ ...options, format: 'cloudevents' }, /its format is "ndjson", not "cloudevents"/],
      [{ ...options, types: ['counter'] }, /its types is null, not \["counter"\]/],
      [{ ...options, from: '1:5' }, /it begins after "", not "1:5"/],
    ] as const)
      await t.rejects(exportToFile(sourceOf(events), file, other), { code: 'INVALID_ARGUMENT', message: why })
    await t.rejects(exportToFile(sourceOf(events, { history: 'cluster-2' }), file, options), /its history is/)
    const summary = await exportToFile(sourceOf(events), file, options)
    t.ok(summary.resumedAfter > 0 && summary.resumedAfter < 2500, String(summary.resumedAfter))
    t.match((await read(readFileSync(file))).at(-1), { type: 'end', progress: { events: events.length } })
  },
)

t.test('a command of many events with metadata comes back', async t => {
  const [first] = someEvents({ commands: 1 })
  if (first === undefined) throw new Error('one event')
  const metadata = { request: 'x'.repeat(700) }
  const events = Array.from({ length: 1000 }, (_, place): EventEnvelope => {
    const sequence = place + 1
    return { ...first, id: `${first.aggregate.type}/${first.aggregate.id}/${sequence}`, sequence, metadata }
  })
  const file = inFolder(t)
  await exportToFile(sourceOf(events), file, optionsOf('ndjson'))
  t.match(await checkExport(createReadStream(file), file, { signal }), { events: 1000, commands: 1 })
})

t.test('filters, tokens, nothing at all', async t => {
  const events = someEvents({ commands: 30 })
  const counters = events.filter(({ aggregate }) => aggregate.type === 'counter')
  const eventsIn = async (options: Partial<ExportOptions>): Promise<unknown[]> =>
    (await read(await exported(events, { ...optionsOf('ndjson'), ...options }))).flatMap(part =>
      part.type === 'block' ? part.commands.flat() : [],
    )
  t.strictSame(await eventsIn({ types: ['counter'] }), counters)
  const after = events.filter(({ position }) => position.index > (position.partition === 1 ? 20 : 60))
  t.strictSame(await eventsIn({ from: '2:60,1:20' }), after)
  t.strictSame(await eventsIn({ types: ['nobody'] }), [])
  const summary = await exportToStream(sourceOf(events), async () => {}, {
    ...optionsOf('ndjson'),
    from: '1:1000,2:1000',
  })
  t.match(summary, { events: 0, token: '1:1000,2:1000', hash: `sha256-sum:${'0'.repeat(64)}` })
})

t.test('a partial export of a history that was since recovered starts again', async t => {
  const events = someEvents({ commands: 1500 })
  const isKept = ({ position }: EventEnvelope): boolean => position.partition === 2 || position.index < 100
  for (const [what, recovered] of Object.entries({
    'its commands have other positions': events.map(event =>
      isKept(event) ? event : { ...event, position: { partition: 1, index: event.position.index + 1 } },
    ),
    'other commands have its positions': events.map(event =>
      isKept(event) ? event : { ...event, commandId: `new-${event.commandId}` },
    ),
  })) {
    const file = inFolder(t)
    await t.rejects(exportToFile(sourceOf(events, { after: 3000 }), file, optionsOf('ndjson')), /lost/)
    t.match(readFileSync(partOf(file), 'utf8'), /checkpoint/, 'the partial file has blocks to resume from')
    const summary = await exportToFile(sourceOf(recovered), file, optionsOf('ndjson'))
    const whole = await exportToStream(sourceOf(recovered), async () => {}, optionsOf('ndjson'))
    t.strictSame(summary, whole, what)
  }
})

t.test('a partial export of a running node is resumed, in either order', async t => {
  const node = await startMemoryNode(t)
  await Promise.all(
    Array.from({ length: 600 }, (_, n) =>
      node.execute('counter', `c-${n}`, { type: 'Add', data: { by: 1 } }),
    ),
  )
  for (const order of [{}, { order: 'cluster' }] as const) {
    const source = await runningSource(node, order)
    const file = inFolder(t)
    const whole = await exportToFile(source, file, optionsOf('cloudevents'))
    writeFileSync(partOf(file), readFileSync(file).subarray(0, -1000))
    rmSync(file)
    t.match(await exportToFile(source, file, optionsOf('cloudevents')), {
      events: 600,
      hash: whole.hash,
      resumedAfter: 500,
    })
  }
})

t.test(
  'an export that began before a recovery starts again, and one that began after it is resumed',
  async t => {
    const events = someEvents({ commands: 1500 })
    const options = optionsOf('ndjson')
    const identity = 'cluster-1.recovered~1:5~cluster-1'
    for (const began of ['cluster-1', identity]) {
      const file = inFolder(t)
      await t.rejects(
        exportToFile({ ...sourceOf(events, { after: 3000 }), identity: began }, file, options),
        /lost/,
      )
      const { resumedAfter } = await exportToFile({ ...sourceOf(events), identity }, file, options)
      t.equal(resumedAfter > 0, began === identity)
    }
  },
)
