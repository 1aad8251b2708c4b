// The manual lists the metrics and the health checks that exist, and each alert links to its runbook.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import fastify from 'fastify'
import t, { type Test } from 'tap'
import type { NodeStatus } from '../../src/api/node-api.ts'
import { silentLog } from '../../src/core/log.ts'
import { healthChecks } from '../../src/diagnosis/health-checks.ts'
import { createListenerShare } from '../../src/server/budget/listener-share.ts'
import { createMetrics } from '../../src/server/metrics/metrics.ts'
import { anchorsOf } from '../support/anchors.ts'
import { startMemoryNode } from '../support/memory-node.ts'
import { root } from '../support/snippets.ts'

const read = (path: string): string => readFileSync(join(root, path), 'utf8')

/** Scrapes a node whose status has one of everything, because only a sample shows the labels of a metric. */
async function scrape(t: Test): Promise<string> {
  const node = await startMemoryNode(t)
  await node.execute('counter', 'a', { type: 'Add', data: { by: 1 } })
  const real = await node.status()
  const time = '2030-01-01T00:00:00.000Z'
  const reader = { name: 'mail', state: 'running', lag: 0, lagSeconds: 0, parked: 0, timers: 0, refused: 0 }
  const syncs = real.commands.durations
  const status = {
    ...real,
    node: { ...real.node, certificateEnds: time },
    cluster: { ...real.cluster, lastBackup: time },
    store: { ...real.store, syncs },
    database: { location: 'db', problem: null, oldestSnapshotMs: 1 },
    disk: { path: '/data', freeBytes: 1, totalBytes: 2, daysLeft: 90 },
    archive: { isWriter: true, completeUntil: time, left: { entries: 1 } },
    queries: real.queries.map(query => ({
      ...query,
      messages: { handled: 1 },
      failedAnswers: [{ question: 'get', state: 'failing', failures: 1 }],
    })),
    reactions: ['handler', 'process'].map(kind => ({
      ...reader,
      kind,
      waits: { call: 1 },
      version: 1,
      activeVersion: 1,
      workflow: {},
    })),
    consumers: [reader],
  } as unknown as NodeStatus
  const metrics = createMetrics(
    () => ({ ...node, status: async () => status }),
    [createListenerShare('web', silentLog)],
  )
  t.teardown(() => metrics.close())
  const app = fastify()
  t.teardown(() => app.close())
  metrics.observe(app)
  await app.inject('/')
  metrics.countCommand('failed')
  metrics.countCommand('failed', new Error('the body is not JSON'))
  return (await metrics.expose()).text
}

t.test('the tables of metrics have the name, type, labels and help text of every metric', async t => {
  const text = await scrape(t)
  const rows = [...text.matchAll(/^# HELP (glyn_\w+) (.+)\n# TYPE \1 (\w+)$/gm)].map(
    ([, name, help, type]) => {
      const sample = new RegExp(`^${name}(?:_count)?(?:\\{(.*)\\})? `, 'm').exec(text)
      t.ok(sample, `${name} has a sample`)
      const labels = [...(sample?.[1] ?? '').matchAll(/(\w+)="/g)].map(([, label]) => `\`${label}\``)
      return `| \`${name}\` | ${type} | ${labels.join(', ')} | ${help}. |`
    },
  )
  t.equal(rows.length, text.match(/^# TYPE glyn_/gm)?.length, 'every metric has a help text')
  t.strictSame(
    read('docs/operate/metrics.md')
      .match(/^\| `glyn_.*$/gm)
      ?.toSorted(),
    rows.toSorted(),
  )
})

t.test('the table of health checks has the name, severity and statement of every check', async t => {
  t.strictSame(
    read('docs/operate/health-checks.md').match(/^\| `[a-z-]+` \| (?:critical|warning|info) \|.*$/gm),
    healthChecks.map(({ name, severity, holds }) => `| \`${name}\` | ${severity} | ${holds}. |`),
  )
})

t.test('every alert links to a page and a heading that exist, and is listed for troubleshooting', async t => {
  const alerts = read('deploy/alerts.yaml').split('- alert: ').slice(1)
  t.ok(alerts.length > 20)
  for (const alert of alerts) {
    const [name] = alert.split('\n')
    t.match(read('docs/runbooks/troubleshooting.md'), `\`${name}\``)
    const [, path, anchor] = /description: .* See (docs\/[\w/-]+\.md)(?:#([\w-]+))?"$/m.exec(alert) ?? []
    if (path === undefined) t.fail(`${name} has no link`)
    else t.ok(['', ...anchorsOf(path)].includes(anchor ?? ''), `${name}: ${path}#${anchor}`)
  }
})
