// `import --records --time` supplies the time of records that have none.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { cappedCounter } from '../../support/memory-node.ts'
import { createServedWorld } from '../../support/served-world.ts'

const world = await createServedWorld(t)
const node = await world.start('a', { partitions: 1, aggregates: [cappedCounter] })
const day = '2026-01-01T00:00:00.000Z'
const own = '2026-02-03T00:00:00.000Z'

function importing(text: string, flags: string) {
  writeFileSync(join(world.cwd, 'rows'), text)
  return world.cli(`import rows --data-dir a --records --type counter --event Noted ${flags}`.trim())
}

for (const [id, text, flags, times] of [
  ['list', '[{"number":"list"}]', '--column id=number', [day]],
  ['table', 'Chart of accounts\nid;label\ntable;Cash\n', '', [day]],
  ['cells', 'id,time\ncells,\ncells,2026-02-03\n', '', [day, own]],
  ['null', '{"id":"null","time":null}\n{"id":"null","time":""}\n', '', [day, day]],
  ['keys', '{"id":"x","on":"03.02.2026"}\n{"id":"keys"}\n', '--column time=on --date-order dmy', [day]],
] as const)
  t.test(`--time fills in only the times that are missing: ${id}`, async t => {
    t.match(await importing(text, flags), { code: 2, err: /--time\b/ }, 'without it, the error names it')
    const withTime = `--time 2026-01-01T01:00+01:00 ${flags}`
    t.match(await importing(text, withTime), { code: 0 })
    t.same(
      (await node.loadEvents('counter', id)).map(({ time }) => time),
      times,
    )
    t.match(await importing(text, withTime), { code: 0, out: /0 events written/ }, 'a repetition is safe')
  })

t.test('the first object may lack a mapped time', async t => {
  const text = '{"id":"x"}\n{"id":"y","on":"2026-02-03"}'
  t.match(await importing(text, '--time 2026-01-01 --column time=on --check'), { code: 0 })
})

t.test('--time hides no mistake', async t => {
  for (const [text, flags, err] of [
    ['id\nx\n', '--time now', /--time is "now"; allowed: /],
    ['id\nx\n', '--time 2026-02-30', /--time is "2026-02-30", a day that does not exist/],
    ['id,time\nx,soon\n', '--time 2026-01-01', /line 2: time is "soon"/],
    ['{"id":"x"}', '--time 2026-01-01 --column time=on', /no column "on"/],
    ['id\nx\n', '--time 2026-01-01 --column time=on', /no column "on"/],
  ] as const)
    t.match(await importing(text, flags), { code: 2, err }, flags)
  t.match(await world.cli('import rows --time 2026-01-01'), { code: 2, err: /--time needs --records/ })
})

t.test('a stray quote that merges rows without a time is reported', async t => {
  const { out } = await importing('id,label\na,"Monitor\nb,Desk\nc,27"\n', '--time 2026-01-01 --check --json')
  t.match(JSON.parse(out), { warnings: [{ kind: 'merged-rows', line: 2 }] })
})

t.test('a row of totals, which has no time either, is reported', async t => {
  const warningsOf = async (text: string) =>
    JSON.parse((await importing(text, '--time 2026-01-01 --check --json')).out).warnings ?? []
  t.match(await warningsOf('id,amount:=\na,1\nb,2\nGrand Total,3\n'), [{ kind: 'total-row', line: 4 }])
  t.same(await warningsOf('id,time\ntotal,2026-02-03\nsummer,\n'), [])
})
