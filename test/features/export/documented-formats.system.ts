// The lines that proto/README.md shows have the same fields as those of a real export.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createExportFormat } from '../../../src/features/export/export-formats.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { snippetsOf } from '../../support/snippets.ts'
import { serveNode } from '../backup/served-node.ts'

type Line = Record<string, unknown>

const parseLines = (text: string): Line[] =>
  text
    .trimEnd()
    .split('\n')
    .map(line => JSON.parse(line) as Line)
const shown = snippetsOf('proto/README.md')
  .filter(({ language }) => language === 'json')
  .flatMap(({ text }) => parseLines(text))

/** Replaces each value with the name of its type. */
const shapeOf = (value: unknown): unknown =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
    ? Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, shapeOf(inner)]))
    : typeof value

t.test('each kind of line has the documented fields', { timeout: 120_000 }, async t => {
  const folder = await createFolder(t)
  const { node } = await serveNode(t, join(folder, 'data'))
  // An export has its first checkpoint after 500 events.
  for (let n = 0; n < 600; n += 1)
    await node.execute('counter', `k${n % 7}`, { type: 'Add', data: { by: n } })
  t.match(await runCli(folder, ['export', 'all.ndjson']), { code: 0 })
  const written = parseLines(readFileSync(join(folder, 'all.ndjson'), 'utf8'))
  const kindOf = (line: Line): string => Object.keys(line)[0] ?? ''
  for (const example of shown.slice(0, 4)) {
    const real = written.find(line => kindOf(line) === kindOf(example))
    t.strictSame(shapeOf({ ...real, data: null }), shapeOf({ ...example, data: null }), kindOf(example))
  }
})

t.test('the CloudEvent is the same event as the line of the export', async t => {
  const [envelope, cloudEvent] = [shown[1], shown[4]]
  const format = createExportFormat('cloudevents', {
    cluster: '0199f0c1-7b7e-7c4c-9d5e-2b1f6a3c8d01',
    scope: 'default',
  })
  t.strictSame(format.parseEvent(JSON.stringify(cloudEvent)), envelope)
  t.strictSame(JSON.parse(format.event(envelope as never)), cloudEvent)
})
