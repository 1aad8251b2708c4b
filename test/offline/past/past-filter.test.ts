// Which events a question at a past time replays, when times do not follow the log and when events were removed.
import t from 'tap'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import { ScratchHistory } from '../../../src/offline/history/scratch-history.ts'
import { PastFilter, Tally } from '../../../src/offline/past/past-filter.ts'

const atMs = 100
const deleted = { type: 'glyn.Removed', data: '{"through":1}' }
const ended = { type: 'glyn.Removed', data: '{"through":1,"reason":"ended"}' }

/** Each command has a time, and names its events as `<aggregate>/<sequence>`. */
function replay(commands: readonly (readonly [number, string, Partial<StoredEvent>?])[]) {
  const history = new ScratchHistory(100)
  const past = new PastFilter(atMs, ['bin'])
  let index = 0
  for (const [number, [timeMs, names, fields]] of commands.entries())
    for (const [aggregateId, sequence] of names.split(' ').map(name => name.split('/'))) {
      index += 1
      const origin = { partition: 1, index, offset: 0, commandId: `c-${number}`, timeMs, metadata: '{}' }
      const event = {
        aggregateType: 'bin',
        aggregateId,
        sequence: Number(sequence),
        type: 'Added',
        version: 1,
      }
      past.add({ ...origin, ...event, data: '{}', ...fields }, history)
    }
  past.flush(history)
  history.index(null)
  const removed = past.dropRemoved(history).count
  const shortened = [...history.shortened()].flat().map(({ id }) => id)
  const kept = [...history.byAggregate('bin'), ...history.byAggregate('other')].flat()
  past.close()
  history.close()
  return {
    kept: kept.map(one => `${one.aggregateId}/${one.sequence}`).join(' '),
    removed,
    shortened,
    losses: past.losses.count,
  }
}

t.test('an aggregate ends before its first later event, and an imported one counts by its time', async t => {
  const { kept } = replay([
    [100, 'a/1'],
    [101, 'a/2'],
    [99, 'a/3'],
    [5, 'imported/1'],
    [5, 'unrelated/1', { aggregateType: 'other' }],
  ])
  t.equal(kept, 'a/1 imported/1')
})

t.test('after a clock went back, no command counts by half', async t => {
  const { kept } = replay([
    [90, 'a/1 b/1 c/1 d/1'],
    [101, 'a/2'],
    [95, 'b/2 a/3'],
    [96, 'c/2 b/3'],
    [97, 'd/2'],
  ])
  t.equal(kept, 'a/1 b/1 c/1 d/1 d/2')
})

t.test('only a removal that has cost events of that time is reported', async t => {
  const after = (...commands) => {
    const { kept, removed } = replay(commands)
    return { kept, removed }
  }
  const lost = { kept: '', removed: 1 }
  t.same(after([90, 'a/1'], [110, 'a/2', deleted]), lost, 'deleted, and still stored')
  t.same(after([110, 'a/2', ended]), lost, 'ended, and gone')
  t.same(after([90, 'a/2'], [110, 'a/3', ended]), lost, 'ended, and partly gone')
  t.same(after([90, 'a/1'], [110, 'a/2', ended]), { kept: 'a/1', removed: 0 }, 'ended, and still stored')
  t.same(after([105, 'a/1'], [110, 'a/2', deleted]), { kept: '', removed: 0 }, 'created later')
  t.same(
    after([90, 'a/5', ended], [95, 'a/6'], [110, 'a/7', ended]),
    { kept: 'a/5 a/6', removed: 0 },
    'removed before',
  )
})

t.test('a removal before the time counts once its events are gone', async t => {
  const { shortened } = replay([
    [90, 'gone/2', deleted],
    [90, 'stored/1'],
    [91, 'stored/2', ended],
    [92, 'carried/5', ended],
    [93, 'carried/6'],
    [110, 'later/2', ended],
  ])
  t.same(shortened, ['carried', 'gone'])
})

t.test('a tally names three aggregates', async t => {
  const tally = new Tally()
  for (const id of 'abca') tally.add({ type: 'bin', id })
  t.equal(tally.names(), 'bin/a, bin/b, bin/c')
  tally.add({ type: 'bin', id: 'd' })
  t.same([tally.count, tally.names()], [5, 'bin/a, bin/b, bin/c and others'])
})

t.test('a loss counts although the restore has marked it later', async t => {
  t.equal(replay([[110, 'a/1', { type: 'glyn.Lost' }]]).losses, 1)
})
