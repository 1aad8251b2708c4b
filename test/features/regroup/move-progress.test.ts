// The size of the marks that a regrouping writes.
import t from 'tap'
import { MovedProgress } from '../../../src/features/regroup/move-progress.ts'
import { runsOf } from '../../../src/readers/reactions/backlogs/done-records.ts'

t.test('finished entries form one run across those that the reader does not want', async t => {
  const filter = {}
  const unfinished = [10, 40]
  const finishedUnder = (index: number) => (unfinished.includes(index) ? undefined : filter)
  const progress = new MovedProgress({ key: 'handler/mail', partitions: [{ filter, finishedUnder }] })
  for (const index of [5, 10, 20, 25, 30, 40, 50, 60]) progress.take({ partition: 1, index }, 1, index)
  const runs = []
  const logs = { partitions: [1], write: (_partition, _aggregate, { data }) => runs.push(...runsOf(data)) }
  const noted = {}
  const note = (_partition, key, value) => Object.assign(noted, { [key]: value })
  progress.write(logs, note, () => 60)
  t.equal(noted['handler/mail'], 9)
  t.same(runs, [
    [20, 30],
    [50, 60],
  ])
})
