// The timeline of a run: which calls stand side by side, and where their bars lie.
import t from 'tap'
import { axisOf, stagesOf } from '../../src/page/run-layout.ts'

const call = (name: string, turn: number, startMs: number, endMs: number | null) => ({
  name,
  turn,
  startedAt: new Date(startMs).toISOString(),
  endedAt: endMs === null ? null : new Date(endMs).toISOString(),
})
const namesOf = (...calls: ReturnType<typeof call>[]) =>
  stagesOf(calls).map(lanes => lanes.map(lane => lane.map(({ name }) => name)))

t.test('calls of one turn are parallel and those of the next follow, also within a millisecond', async t => {
  t.same(namesOf(call('label', 1, 0, 0), call('invoice', 1, 0, 0), call('book', 2, 0, 0)), [
    [['label'], ['invoice']],
    [['book']],
  ])
})

t.test('a branch stays in its lane', async t => {
  const branches = [call('a1', 1, 0, 10), call('b1', 1, 0, 20), call('c1', 1, 0, 90), call('b2', 3, 20, 30)]
  t.same(namesOf(...branches, call('last', 5, 90, null)), [[['a1'], ['b1', 'b2'], ['c1']], [['last']]])
})

t.test('an unfinished call stands beside all later ones', async t => {
  t.same(namesOf(call('deadline', 1, 0, null), call('poll', 1, 0, 5), call('poll#2', 2, 5, 9)), [
    [['deadline'], ['poll', 'poll#2']],
  ])
})

t.test('a short step is visible beside a wait of days, and the bars fill the axis', async t => {
  const calls = [call('label', 1, 0, 20), call('wait', 2, 20, null)]
  const [label, wait] = calls.map(axisOf(calls, 3 * 86_400_000))
  t.ok(label.width > 0.05 && label.width < wait.width / 10)
  t.same([label.left, wait.left, wait.left + wait.width], [0, label.width, 1])
})

t.test("an unfinished call reaches the end of the axis, even if the browser's clock is behind", async t => {
  const calls = [call('wait', 1, 1000, null), call('label', 1, 1000, 2000)]
  t.same(axisOf(calls, 0)(calls[0]), { left: 0, width: 1 })
})
