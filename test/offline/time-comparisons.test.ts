// `sql --events` compares the column `time` only with a spelling that selects the right events.
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { checkTimeComparisons, timeCollation } from '../../src/offline/history-sql/check-time-comparisons.ts'
import { createEventsTable } from '../../src/store/sqlite/tables/events-table.ts'

const db = new Sqlite(':memory:')
t.teardown(() => db.close())
const table = createEventsTable(db, timeCollation)
table.insert(
  ['00', '12', '16'].map(hour => [
    'visit',
    'v',
    1,
    'Began',
    1,
    `2026-01-05T${hour}:00:00.000Z`,
    '{}',
    '{}',
    'c',
    1,
    1,
  ]),
)
table.commit()

function count(condition: string, parameters = {}): unknown {
  const text = `/* a */ ; select count(*) from events e where ${condition}; -- b`
  checkTimeComparisons(db, { text, parameters })
  return db.prepare(text).pluck().get(parameters)
}

t.test('a comparison that selects the right events runs', async t => {
  for (const [condition, expected] of [
    ["time >= '2026-01-05T12:00:00.000Z'", 2],
    ["time between '2026-01-05' and '2026-01-05T12:00:00.000Z'", 2],
    ["time >= '2026-01-05T12:00' and '2026-02' > time", 2],
    ["time < date('2026-01-05', '+1 day')", 3],
    ["time > strftime('%Y-%m-%dT%H:%M:%fZ', '2026-01-05 12:00')", 1],
    ["datetime(time) >= '2026-01-05 12:00:00'", 2],
    ["date(time) = '2026-01-05' and time like '2026-01%' and sequence = 1", 3],
    ["time > (select min(time) from events where aggregate_id = 'v')", 2],
    ["datetime(time) > datetime('2026-01-05') and time = time", 2],
    ["time >= '2026-01-05T12' and unixepoch(time) > 24 * 60 * 60", 2],
    ["time <= '2026-01-05' || 'T12:00:00.000Z'", 2],
    ["time >= '2026' and sequence < case when 1 = 2 then 3 + 4 else 5 end", 3],
    ["time > ''", 3],
    ["exists (select count(*) from events having max(time) >= '2026-01-05' and max(sequence) < 2)", 3],
  ] as const)
    t.equal(count(condition), expected, condition)
  t.equal(count('(sequence-:back) = 2', { back: -1 }), 3)
})

t.test('any other spelling is refused with the right one', async t => {
  const noon = "Write '2026-01-05T12:00:00.000Z'"
  const general = /Write a time such as .*strftime/
  for (const [condition, message] of [
    ["time >= '2026-01-05 12:00:00'", noon],
    ["time >= '2026-01-05T12:00:00Z'", noon],
    ['\'2026-01-05T13:00+01:00\' <= e."time"', noon],
    ["time = '2026-01-05T12:00'", noon],
    ["time between '2026-01-01' and '2026-01-05'", "Write '2026-01-05T00:00:00.000Z'"],
    [
      "exists (with x as materialized (select time as at from events) select 1 from x where at < '2026-01-05 12:00')",
      noon,
    ],
    ["time >= '2026-01-05' || ' 12:00' and sequence < 2 * 3", noon],
    ["exists (select min(time) as first from events having first < '2026-01-05 12:00')", noon],
    ["exists (select 1 from events group by aggregate_id having max(time) < datetime('now'))", general],
    ["time > datetime('now', '-1 day')", general],
    ['time < current_timestamp', general],
    ["time < datetime(data ->> 'due')", general],
    ['time > 1767614400', general],
  ] as const)
    t.throws(() => count(condition), { message }, condition)
  t.throws(() => count('time >= :from', { from: '2026-01-05 12:00' }), { message: noon })
  t.throws(() => count('time >= :from', { from: 1767614400 }), { message: general })
})
