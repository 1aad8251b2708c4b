// The simulator with an archive, a key copy and `--keep-local`. `archive.long.ts` runs more seeds.
import t from 'tap'
import { type SimulateOptions, simulate } from '../../src/testing/index.ts'
import { archiveWorld } from './archive-world.ts'

t.test('the archive keeps its promises while nodes and object stores fail', async t => {
  const { violation, story, archive, restored } = await simulate({
    ...archiveWorld(1),
    seconds: 5,
    restores: true,
    faults: ['restart', 'crash', 'partition'],
    archive: {
      keepLocal: true,
      storageFaults: ['flaky', 'damaged-archive', 'damaged-keys'],
      keyHang: 'none',
      ending: 'one-replica',
    },
  })
  t.equal(violation, null, 'no invariant is violated', { story })
  t.not(archive, null)
  for (const [name, count] of Object.entries(archive ?? {}))
    t.ok(count > 0, `the run has exercised ${name}: ${count}`)
  t.ok(restored > 0, `another cluster has started with ${restored} entries from the archive`)
})

t.test('invalid options for the archive are refused', async t => {
  const refused = (options: object, message: RegExp) =>
    t.rejects(simulate({ seed: 1, ...options } as SimulateOptions), { code: 'INVALID_ARGUMENT', message })
  await refused(
    { archive: { storageFaults: ['fire'] } },
    /a storage fault of archive is fire; allowed: outage/,
  )
  await refused({ archive: { ending: 'happy' } }, /ending of archive is happy; allowed: none/)
  await refused(
    { archive: {}, clockJumps: true },
    /clockJumps is true; allowed: false, together with archive/,
  )
})
