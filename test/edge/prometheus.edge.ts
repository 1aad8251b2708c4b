// Prometheus is content with what a node says and with the alerts that come with it, and both speak of the same metrics.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { createPlace } from '../readers/reactions/on-a-node.ts'
import { bearer, withToken } from '../support/http-token.ts'

const deploy = join(import.meta.dirname, '../../deploy')

function promtool(args: readonly string[], input = '') {
  const { error, status, stdout, stderr } = spawnSync('promtool', args, { input, encoding: 'utf8' })
  if (error !== undefined) throw error
  return { status, text: `${stdout}${stderr}` }
}

/** Of a whole node, on which everything is there that has metrics. */
async function readMetrics(t: Test): Promise<string> {
  const place = createPlace(t)
  place.write({
    'queries/seen.ts': `export default { name: 'seen', handle() {}, onMessage() {} }`,
    'handlers/letters.ts': `export default { name: 'letters', handle() {} }`,
    'processes/savings.ts': `import { defineProcess } from 'glyn-node'
      export default defineProcess({ name: 'savings', emptyState: {}, correlate: () => null, react: () => [] })`,
  })
  const node = await place.start({ http: { port: 0, ...withToken } })
  await node.consumers.create('invoices')
  await fetch(`${node.http}/v1/aggregates/counter/a/commands`, {
    method: 'POST',
    headers: { ...bearer, 'content-type': 'application/json' },
    body: '{"command":"Add","data":{"by":1}}',
  })
  await t.rejects(node.execute('unknown', 'a', { type: 'Add', data: {} }))
  const response = await fetch(`${node.http}/metrics`, { headers: bearer })
  return await response.text()
}

/** Of the dashboard, with an interval in place of Grafana's variable. */
function expressionsOf(dashboard: string): readonly string[] {
  const { panels } = JSON.parse(dashboard) as {
    readonly panels: readonly { readonly targets?: readonly { readonly expr: string }[] }[]
  }
  return panels.flatMap(({ targets = [] }) =>
    targets.map(({ expr }) => expr.replaceAll('$__rate_interval', '5m')),
  )
}

t.test('promtool finds no fault in the metrics, nor in the alerts', async t => {
  const text = await readMetrics(t)
  t.strictSame(promtool(['check', 'metrics'], text), { status: 0, text: '' })
  const tested = promtool(['test', 'rules', join(deploy, 'alerts.test.yaml')])
  t.equal(tested.status, 0, tested.text)

  const known = new Set([...text.matchAll(/^(?:# TYPE )?(\w+)[{ ]/gm)].map(([, name]) => name))
  const alerts = readFileSync(join(deploy, 'alerts.yaml'), 'utf8')
  const shown = expressionsOf(readFileSync(join(deploy, 'grafana.json'), 'utf8'))
  // As recording rules, promtool reads them.
  const record = shown.map((expr, place) => ({ record: `panel_${place}`, expr }))
  const rules = JSON.stringify({ groups: [{ name: 'dashboard', rules: record }] })
  const folder = mkdtempSync(join(tmpdir(), 'glyn-rules-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'rules.json'), rules)
  const read = promtool(['check', 'rules', join(folder, 'rules.json')])
  t.equal(read.status, 0, read.text)
  const wanted = [...`${alerts}\n${shown.join('\n')}`.matchAll(/\b(?:glyn|nodejs|process)_[a-z0-9_]+/g)].map(
    ([name]) => name,
  )
  t.ok(wanted.length > 18)
  t.strictSame(
    wanted.filter(name => !known.has(name)),
    [],
    'alerts and the dashboard are about metrics that there are',
  )
  const manual = ['monitoring', 'metrics', 'health-checks']
    .map(page => readFileSync(join(deploy, `../docs/operate/${page}.md`), 'utf8'))
    .join('\n')
  const explained = new Map(
    [...text.matchAll(/^# HELP (glyn_\w+) (.+)$/gm)].map(([, name = '', help]) => [name, help]),
  )
  for (const [, name = ''] of text.matchAll(/^# TYPE (glyn_\w+)/gm))
    t.ok((explained.get(name) ?? '').split(' ').length > 3, `${name} explains itself`)
  for (const [, name = ''] of manual.matchAll(/`(glyn_[a-z_]+[a-z])\b[`{]/g))
    t.ok(explained.has(name), `there is ${name}`)
})
