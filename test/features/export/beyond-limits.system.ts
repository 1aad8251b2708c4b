// Release 0.12.0 stored events that exceed today's limits on nesting and metadata. They stay usable.
import { join } from 'node:path'
import t from 'tap'
import { stringifyStored } from '../../../src/core/json/deep-json.ts'
import { connect } from '../../../src/index.ts'
import { createPlace } from '../../readers/reactions/on-a-node.ts'
import { eventually } from '../../support/eventually.ts'
import { bearer, withToken } from '../../support/http-token.ts'
import { runCli } from '../../support/memory-io.ts'

t.setTimeout(300_000)

const deep = `${'{"a":['.repeat(10_000)}12345678901234567890${']}'.repeat(10_000)}`
const metadata = { source: 'x'.repeat(17_000) }
const note = { type: 'note', emptyState: null, handle: () => [], apply: () => null }
const appendOf = (id: string, data: string, count: number, ownMetadata = {}) => ({
  aggregate: { type: 'note', id },
  expectedSequence: 0,
  commandId: id,
  timeMs: Date.now(),
  metadata: JSON.stringify(ownMetadata),
  events: Array.from({ length: count }, () => ({ type: id, version: 1, data })),
  imported: true,
})

const place = createPlace(t)
place.write({
  'handlers/mail.ts': `import { note } from './_note.ts'
    export default { name: 'mail', filter: { eventTypes: ['deep'] }, handle({ data }) {
      let levels = 0
      for (let part = data; typeof part === 'object'; part = part.a[0]) levels += 2
      note('mail', String(levels))
    } }`,
  'handlers/charge.ts': `import { defineActivity } from 'glyn-node'
    import { note } from './_note.ts'
    export default defineActivity({ name: 'charge', filter: { eventTypes: ['deep'] }, handle({ id }) {
      note('charge', id)
      return []
    } })`,
})
const reacted: string[] = []
const audit = {
  name: 'audit',
  filter: { eventTypes: ['deep'] },
  correlate: ({ aggregate }) => aggregate.id,
  emptyState: {},
  react(_state, { id }) {
    reacted.push(id)
    return []
  },
}
const options = { aggregates: [note], partitions: 1, control: true }
const node = await place.start({ ...options, processes: [audit], http: { port: 0, ...withToken } })

async function cli(line: string, dataDirectory = 'data'): Promise<string> {
  const { code, out, err } = await runCli(place.folder, [...line.split(' '), '--data-dir', dataDirectory])
  if (code !== 0) throw new Error(`${line}: ${err}`)
  return out
}

await cli('consumers create worker')
await node.append([appendOf('deep', deep, 1)])

t.test('every kind of reaction and stream receives a deep event', async t => {
  const received = () => [place.notes('mail')[0], place.notes('charge')[0], reacted[0]]
  await eventually(
    () => !received().includes(undefined),
    () => `all have the event: ${received()}. ${JSON.stringify(place.lines)}`,
  )
  t.same(received(), ['20000', 'note/deep/1', 'note/deep/1'])
  const client = await connect(node.http, withToken)
  t.teardown(() => client.close())
  for (const reader of [node, client])
    for await (const { data } of reader.subscribe({ from: '' })) {
      t.ok(stringifyStored(data) === deep)
      break
    }
  const pulled = await fetch(`${node.http}/v1/consumers/worker/pull`, {
    method: 'POST',
    headers: { ...bearer, 'content-type': 'application/json' },
    body: '{}',
  })
  t.ok((await pulled.text()).includes(deep))
})

t.test('the CLI shows a deep event', async t => {
  for (const line of ['events note deep', 'events --json']) t.ok((await cli(line)).includes(deep), line)
  for (const line of ['story note deep', 'story note deep --json']) t.match(await cli(line), '{"a":[{"a":')
})

t.test('such events are exported, imported, backed up and restored', async t => {
  await node.append([appendOf('wide', '{}', 1000, metadata)])
  await cli('export events.ndjson')
  await cli('backup all.backup')
  await cli('restore all.backup', 'restored')
  for (const name of ['restored', 'imported']) {
    const dataDirectory = join(place.folder, name)
    const copy = await place.start({ ...options, dataDirectory, processes: [audit] })
    // In the restored cluster, the import finds that it has the same events.
    await cli('import events.ndjson --allow-reactions', name)
    t.ok((await cli('events note deep', name)).includes(deep), name)
    const events = await copy.loadEvents('note', 'wide')
    t.same([events.length, events.at(-1).metadata], [1000, metadata], name)
    await copy.close()
  }
})
