// The hooks keep their rules under random faults, and the model notices when they do not.
import t from 'tap'
import { seed } from '../../support/seed.ts'
import { startUsersNode } from '../users-node.ts'
import { runModel } from './model.ts'
import { bundlePage } from './virtual-page.ts'

t.setTimeout(600_000)
const served = await startUsersNode(t, { watches: 1000, requestsPerSecond: 100_000, burst: 100_000 })
const seedCount = 8 * Number(process.env['RUNS'] ?? 1)

async function runSeeds(bundle: string, count = seedCount) {
  const stored = []
  for (let each = seed; each < seed + count; each += 1) stored.push(await runModel(served, bundle, each))
  return stored
}

t.test('edits stay in order, act once, and belong to one user', async t => {
  const bundle = await bundlePage()
  const stored = await runSeeds(bundle)
  t.ok(stored.flat().length > 5 * seedCount, `${stored.flat().length} commands took effect`)
})

const [queue, store] = ['command-queue.ts', 'command-store.ts']
for (const [rule, name, file, right, wrong] of [
  ['order', 'commands do not wait', queue, 'lanes.set(key, lane)', ''],
  ['order', 'the queue continues after an unknown outcome', queue, '(behindAtAbort ?? [...lane])', '[]'],
  ['once', 'a second click is a new command', store, 'isRepeated ? earlier : undefined', 'undefined'],
  ['once', 'a command in between is ignored', store, 'queue.isLatest(call.repeats.delivery)', 'true'],
  ['once', 'a retry is not marked', store, 'retry: true', 'retry: false'],
  ['user', 'a queued command takes the current JWT', 'create-client.ts', 'sender ?? ', ''],
  ['user', 'the state outlives its user', store, 'stored?.userChanges === userChanges()', 'true'],
  ['user', 'the previous answer outlives its user', 'answer-store.ts', 'clearings += 1', ''],
])
  t.test(`the model finds a planted bug: ${name}`, async t => {
    await t.rejects(runSeeds(await bundlePage({ file, right, wrong }), 3 * seedCount), {
      message: new RegExp(`^${rule}:`),
    })
  })
