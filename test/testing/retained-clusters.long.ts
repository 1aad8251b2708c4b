// One process can run any number of simulations and test clusters, because those that have ended are collected.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.setTimeout(hangDeadlineMs)

t.test('no simulation or test cluster stays in memory after its end', async t => {
  // The optimizing compilers work in the background, and may hold a closure for an unpredictable time.
  const args = ['--no-opt', '--no-maglev', join(import.meta.dirname, 'count-retained-clusters.ts')]
  const { stdout } = await promisify(execFile)(...withoutTapHooks(process.execPath, args))
  t.same(JSON.parse(stdout), { simulations: 0, testClusters: 0 })
})
