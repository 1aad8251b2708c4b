// How the bench turns its results into tables, and writes them into pages.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { inMs, plain, type Row, row } from '../../bench/report/figures.ts'
import { labels } from '../../bench/report/labels.ts'
import { blocksOf } from '../../bench/report/markdown.ts'
import { fillPage, pages, writePages } from '../../bench/report/pages.ts'
import { type Report, withRemeasured } from '../../bench/report/report.ts'

const machine = {
  date: '2030-01-02T03:04:05.000Z',
  cores: 2,
  processor: 'Test CPU',
  memoryBytes: 2 ** 33,
  system: 'Linux 6',
  node: '24.0.0',
  fsyncsPerSecond: 5000,
  load: 0,
}

const reportOf = (...rounds: readonly (readonly Row[])[]): Report => ({
  machine,
  isQuick: false,
  problems: [],
  results: rounds.map((rows, index) => ({ part: 'test', round: index + 1, seconds: 1, software: [], rows })),
})

const rates = (label: string, one: number, many: number): Row =>
  row('throughput', label, { '1 in flight': plain(one), '256 in flight': plain(many) })

t.test("the README's table has throughput and failover, and says where a peer is faster", async t => {
  const report = reportOf([
    rates(labels.oneNode, 1000, 12_345),
    rates(labels.threeNodes, 500, 4000),
    rates(labels.emmett, 400, 900),
    rates(labels.nats, 2000, 3000),
    rates(labels.natsCluster, 499, 3900),
    row('failover', labels.killed, { median: inMs(201.7) }),
    row('failover', labels.frozen, { median: inMs(1106) }),
  ])
  t.same(blocksOf(report).get('readme')?.split('\n'), [
    '| commands per second | 1 in flight | 256 in flight | failover after a kill | failover after a freeze |',
    '| --- | ---: | ---: | ---: | ---: |',
    '| glyn-node, one node | 1,000 | 12,300 | – | – |',
    '| glyn-node, three nodes, 32 partitions | 500 | 4,000 | 202 ms | 1,110 ms |',
    '| Emmett on PostgreSQL | 400 | 900 | – | – |',
    '| NATS JetStream, one node | 2,000 | 3,000 | – | – |',
    '| NATS JetStream, three nodes | 499 | 3,900 | – | – |',
    '',
    'On one node, glyn-node is faster than Emmett on PostgreSQL, and faster than NATS JetStream only at some loads.',
  ])
})

t.test('a part that is measured again replaces its own tables, and names its machine there', async t => {
  const resultOf = (part: 'shop' | 'timers', value: number, speed: number) => {
    const rows = [row(part, 'some', { memory: plain(value) })]
    return { part, round: 1, seconds: 1, software: [], rows, speeds: [speed, speed] }
  }
  const earlier = { ...reportOf(), results: [resultOf('shop', 1, 2000), resultOf('timers', 2, 2000)] }
  const again = {
    ...reportOf(),
    machine: { ...machine, processor: 'Other CPU' },
    results: [resultOf('shop', 3, 500)],
  }
  const blocks = blocksOf(withRemeasured(earlier, again))
  t.match(blocks.get('shop/excerpt'), /\| some \| 3 \|\n\nThis table was measured separately, .*Other CPU/)
  t.match(blocks.get('timers'), /\| some \| 2 \|$/)
  t.equal(blocks.get('machine'), blocksOf(earlier).get('machine'))
})

t.test('the description of the machine says how steady its speed was', async t => {
  const plainReport = reportOf([], [])
  t.notMatch(blocksOf(plainReport).get('machine'), 'probe')
  const results = plainReport.results.map((one, index) => ({ ...one, speeds: [2000, 2000 - 250 * index] }))
  t.match(blocksOf({ ...plainReport, results }).get('machine'), 'within 13 % of 2,000 steps per second')
})

t.test('an excerpt has only the chosen columns', async t => {
  const report = reportOf([row('timers', '50', { memory: plain(9), other: plain(1), start: inMs(4) })])
  t.same(blocksOf(report).get('timers/excerpt')?.split('\n'), [
    '| waiting timers in a partition | start | memory |',
    '| --- | ---: | ---: |',
    '| 50 | 4 ms | 9 |',
  ])
})

t.test('there is no comparison without a peer', async t => {
  t.equal(
    blocksOf(reportOf([rates(labels.oneNode, 1, 2)]))
      .get('readme')
      ?.split('\n').length,
    3,
  )
})

t.test('a figure is the median of the rounds, and a ratio is taken within each round', async t => {
  const round = (node: number, sqlite: number): Row[] => [
    row('variants', labels.inProcess, { '256 in flight': plain(node) }),
    row('variants', labels.rawLimit, { '256 in flight': plain(sqlite) }),
  ]
  const blocks = blocksOf(reportOf(round(10, 100), round(30, 50), round(20, 25)), true)
  t.match(blocks.get('variants'), `| ${labels.inProcess} | 20 |\n| ${labels.rawLimit} | 50 |`)
  t.match(blocks.get('ratios'), '| 0.6 (goal ≥ 0.7: missed) |')
})

t.test('the median of an even number of rounds lies between the middle ones', async t => {
  const rounds = [10, 90, 20, 30].map(value => [
    row('variants', labels.inProcess, { '256 in flight': plain(value) }),
  ])
  t.match(blocksOf(reportOf(...rounds), true).get('variants'), `| ${labels.inProcess} | 25 |`)
})

t.test('a figure is judged against its required value and its goal', async t => {
  const value = { ...inMs(2.5), required: { max: 2.8 }, goal: { max: 2 } }
  const report = reportOf([row('cli', 'memory', { value })])
  t.match(blocksOf(report, true).get('cli'), '| 2.5 ms (required ≤ 2.8: reached; goal ≤ 2: missed) |')
  t.match(blocksOf(report).get('cli'), '| 2.5 ms |')
})

const page = 'Before\n<!-- bench: failover -->\nold\n<!-- /bench -->\nAfter\n'
const failover = reportOf([row('failover', 'dies', { median: { ...inMs(5), goal: { max: 9 } } })])
const filled =
  'Before\n<!-- bench: failover -->\n\n| the leader of a partition | median |\n| --- | ---: |\n| dies | 5 ms |\n\n<!-- /bench -->\nAfter\n'

t.test('only the marked blocks of a page are replaced', async t => {
  t.equal(fillPage(page, failover), filled)
  t.equal(fillPage(filled, failover), filled)
  t.throws(() => fillPage(page, reportOf([])), /has no table "failover"/)
  t.throws(() => fillPage(`<!-- bench: machine -->\nText\n${page}`, failover), /has no <!-- \/bench -->/)
})

t.test('no page is written from a quick or incomplete run', async t => {
  const needsMore = page.replace('failover', 'restore')
  const root = t.testdir({ 'README.md': page, docs: { operate: { 'performance.md': needsMore } } })
  t.throws(() => writePages(root, { ...failover, isQuick: true }), /too short/)
  t.throws(() => writePages(root, { ...failover, problems: ['nats was skipped'] }), /incomplete/)
  t.throws(() => writePages(root, failover), /has no table "restore"/)
  t.equal(readFileSync(join(root, 'README.md'), 'utf8'), page)
})

t.test('the published tables are those of bench/published.json', async t => {
  const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
  const report = JSON.parse(read('bench/published.json')) as Report
  t.match(report, { isQuick: false, problems: { length: 0 } })
  for (const path of pages) t.equal(read(path), fillPage(read(path), report), path)
})
