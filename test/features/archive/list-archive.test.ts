// A listing is not atomic, and the writer continues meanwhile.
import t from 'tap'
import { objectName } from '../../../src/features/archive/format/archive-names.ts'
import { listUntilStable } from '../../../src/features/archive/format/list-archive.ts'
import { clusterId, growingLog, memoryPlace, restored, startArchiver } from './some-archive.ts'

const { signal } = new AbortController()

/** Each text is one listing, such as `1-8 9`. Returns the one that is accepted. */
async function accepted(...listings) {
  const objectOf = text => {
    const [first, last = first] = text.split('-').map(Number)
    return { name: objectName({ cluster: clusterId, series: 1 }, { first, last }), bytes: 1 }
  }
  const list = async () => (listings.shift().match(/\S+/g) ?? []).map(objectOf)
  const found = await listUntilStable({ location: 'memory:', list }, clusterId, { clock: null, signal })
  const objects = found.get(1)?.all ?? []
  return objects.map(({ first, last }) => (first === last ? first : `${first}-${last}`)).join(' ')
}

t.test('appends and completed merges need no third listing, and neither does a lasting gap', async t => {
  t.equal(await accepted('1 2', '1 2 3'), '1 2 3')
  t.equal(await accepted('1 2 3', '1-8 9'), '1-8 9')
  t.equal(await accepted('1 3', '1 3 4'), '1 3 4')
  t.equal(await accepted('', ''), '')
})

t.test('a listing that missed both the parts and the merged object is rejected', async t => {
  t.equal(await accepted('1 2 3', '1 9', '1-8 9', '1-8 9'), '1-8 9')
  t.equal(await accepted('1 2 3', '1', '1-8'), '1-8')
  t.equal(await accepted('1 2 3', '', '1-8'), '1-8')
  t.equal(await accepted('1 9', '1-8 9 17', '1-8 9-16 17', '1-8 9-16 17'), '1-8 9-16 17')
})

t.test('gaps that keep changing are an error', async t => {
  const listings = Array.from({ length: 10 }, (_, index) => `1 ${index + 3}`)
  await t.rejects(accepted(...listings), { code: 'UNAVAILABLE', message: /changed 10 times/ })
})

t.test('an archive that grows during every listing can be restored', async t => {
  const [location, log] = [memoryPlace(), growingLog()]
  const archiver = startArchiver(location, log)
  async function list(...args) {
    log.grow(1, 1)
    await archiver.work()
    return await location.list(...args)
  }
  const { events } = await restored({ ...location, list })
  t.equal(events, log.entries.get(1).filter(({ kind }) => kind === 'command').length)
})
