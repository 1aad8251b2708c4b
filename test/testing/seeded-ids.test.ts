// A seed gives the same ids in every release, so that recorded seeds keep replaying the same runs.
import t from 'tap'
import { seededUuidV4, seededUuidV7 } from '../../src/testing/simulator/world/seeded-ids.ts'

/** Gives the bytes f0 to ff. */
function highBytes(): () => number {
  let byte = 0xf0
  return () => byte++ / 256
}

t.test('the ids have their version and variant, and version 7 begins with the time', async t => {
  t.equal(seededUuidV4(highBytes()), 'f0f1f2f3-f4f5-46f7-b8f9-fafbfcfdfeff')
  t.equal(seededUuidV7(highBytes(), 0x0123456789ab), '01234567-89ab-776f-9fe3-e6fbfcfdfeff')
})
