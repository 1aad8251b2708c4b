// Commands warn before they take away the last node that keeps all events, and scripts continue without a question.
import t, { type Test } from 'tap'
import { thisRelease } from '../../../src/core/level.ts'
import { createServedWorld } from '../../support/served-world.ts'

/** The node `a` offloads old events, and `keeper` keeps all of them. */
async function startPair(t: Test, { archiveAlone = false, keeperLevel = thisRelease.understood } = {}) {
  const { start, advance, cli } = await createServedWorld(t)
  const options = { partitions: 1, archive: 's3://archive', compressAfter: 0 }
  // The cluster must stay at a level that the keeper can join.
  const release = { ...thisRelease, needed: keeperLevel }
  await start('a', { ...options, keepLocalMs: 60_000, archiveAlone }, { release })
  const keeper = await start('keeper', options, { release: { ...release, understood: keeperLevel } })
  await advance(15_000)
  return { cli, keeperId: keeper.peerId }
}

t.test('members remove and leave warn about the only node that keeps all events', async t => {
  const { cli, keeperId } = await startPair(t)
  const warning = /warning: keeper is the only node that keeps all events, and the archive may then have/
  // The cluster refuses both removals, because it would lose its quorum. The warning comes first.
  t.match((await cli(`members remove ${keeperId} --data-dir a`)).err, warning)
  t.match((await cli(`members remove ${keeperId} --yes --data-dir a`)).err, warning)
  t.match(await cli('settings replicas=1 --data-dir a'), { code: 0, err: /^$/ })
  t.match(await cli('leave --data-dir keeper'), { code: 0, err: warning })
})

t.test('--archive-alone needs no warning', async t => {
  const { cli } = await startPair(t, { archiveAlone: true })
  const { code, err } = await cli('leave --data-dir keeper')
  t.equal(code, 0)
  t.notMatch(err, /keeps all events/)
})

t.test('lowering replicas warns while a member runs an older release', async t => {
  const { cli } = await startPair(t, { keeperLevel: 4 })
  t.match(await cli('settings replicas=5 --data-dir a'), { code: 0, err: /^$/ })
  t.match(await cli('settings replicas=1 --data-dir a'), {
    code: 0,
    out: /replicas +1/,
    err: /warning: with fewer replicas, a partition can lose the only voter that keeps all events/,
  })
})
