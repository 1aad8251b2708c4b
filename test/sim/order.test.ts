// Queries with `order: 'cluster'` see one order of all events on every node, and no effect before its cause, while leaders change, partitions stand
// still, clocks differ, and after a restore.
import t from 'tap'
import { simulate } from '../../src/testing/index.ts'

const world = {
  partitions: 3,
  clients: 6,
  seconds: 2,
  ordered: true,
  reacts: true,
  growth: [],
  slowDisk: false,
}

t.test('every node sees the order that the logs define, with causes before their effects', async t => {
  let accepted = 0
  let reacted = 0
  // What a seed does changes with the code: run more of them only while they do little.
  for (let seed = 1; seed <= 20 && Math.min(accepted, reacted) <= 50; seed += 1) {
    const report = await simulate({ seed, ...world, restores: seed === 1 })
    accepted += report.accepted
    reacted += report.reacted
    if (!report.ok) t.fail(`seed ${seed}: ${report.violation}`, { story: report.story })
  }
  t.ok(accepted > 50, `${accepted} commands were accepted: a world without traffic proves nothing`)
  t.ok(reacted > 50, `processes have sent ${reacted} commands: nor does one without causes`)
})
