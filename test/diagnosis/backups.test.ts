// Who has wanted backups hears when they stop, and nobody else does.
import t from 'tap'
import type { BackupNote, ClusterNode } from '../../src/cluster/cluster-state.ts'
import { checkArchiveLag, checkArchiveLocations } from '../../src/features/archive/health/archive-copy.ts'
import { checkKeyCopyHealth } from '../../src/features/archive/health/key-copies.ts'
import { checkOffloadedEvents } from '../../src/features/archive/health/offloaded-events.ts'
import { checkBackupAge } from '../../src/features/backup/health-checks.ts'
import { archiving, node, nowMs, sources, stateOf } from './some-sources.ts'

const hourMs = 60 * 60 * 1000
const dayMs = 24 * hourMs
const at = (agoMs: number, isRepeated = true): BackupNote => ({
  takenAt: new Date(nowMs - agoMs).toISOString(),
  isRepeated,
})
const on = (...hosts: readonly string[]): ClusterNode[] =>
  hosts.map((host, place) => node(`${place}`, { addresses: [`/ip4/${host}/tcp/4001/p2p/x`] }))
const laptop = on('127.0.0.1', '127.0.0.1', '127.0.0.1')
const machines = on('10.0.0.1', '10.0.0.2', '10.0.0.3')

function told(nodes: readonly ClusterNode[], backups: readonly BackupNote[], bornAgoMs = 30 * dayMs): string {
  const time = (nowMs - bornAgoMs).toString(16).padStart(12, '0')
  const state = stateOf(nodes, ['a'])
  const clusterId = `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-000000000000`
  const settings = { topic: 't', scope: 's', partitions: 1, replicas: 3, clusterId }
  const [found] = checkBackupAge(sources({ state: { ...state, settings, backups } }))
  return found === undefined ? 'nothing' : `${found.tone ?? 'late'}: ${found.what}`
}

t.test('a series that stops is told after two days, or after twice its usual time', async t => {
  t.equal(told(laptop, [at(hourMs)]), 'nothing')
  t.equal(told(laptop, [at(47 * hourMs), at(71 * hourMs)]), 'nothing', 'one of a night may fail')
  t.equal(told(laptop, [at(49 * hourMs), at(73 * hourMs)]), 'late: the newest backup is 2 d 1 h old')
  t.equal(told(laptop, [at(13 * dayMs), at(20 * dayMs)]), 'nothing', 'weekly ones')
  t.equal(told(laptop, [at(15 * dayMs), at(22 * dayMs)]), 'late: the newest backup is 15 d old')
})

t.test(
  'who tries a backup on a laptop is left in peace, and a cluster on several machines is not',
  async t => {
    t.equal(told(laptop, []), 'nothing')
    t.equal(told(laptop, [at(9 * dayMs, false)]), 'nothing')
    t.match(told(machines, [at(9 * dayMs, false)]), /^late/)
    t.equal(told(machines, [], 2 * dayMs), 'nothing')
    t.match(told(machines, []), /^note: this cluster was never told of a backup/)
    t.same(
      checkBackupAge(sources({ state: { ...stateOf(machines, []), backups: [] } })),
      [],
      'of no known age',
    )
  },
)

t.test('a shared store has backups of its own', async t => {
  const store = { type: 'shared' as const, location: 'postgres://', bytes: 0, problem: null }
  const state = { ...stateOf(machines, []), backups: [at(9 * dayMs)] }
  t.same(checkBackupAge(sources({ state, store })), [])
})

t.test(
  'an archive is the backup: how far it is behind counts, and not when somebody made a file',
  async t => {
    const state = { ...stateOf(machines, []), backups: [at(9 * dayMs)] }
    t.same(checkBackupAge(sources({ state, running: [archiving('a')] })), [])
    const found = (partial: object, hasKeys = false): string =>
      [checkArchiveLag, checkKeyCopyHealth]
        .flatMap(find => find(sources({ running: [archiving('a', partial)], hasKeys })))
        .map(({ tone, what }) => `${tone ?? 'lost'}: ${what}`)
        .join()
    t.equal(found({}), '')
    const completeUntil = new Date(nowMs - hourMs).toISOString()
    t.equal(found({ completeUntil }), 'lost: the archive file:///mnt/archive is 60 min behind')
    t.match(
      found({ completeUntil: null, problem: 'it is full' }),
      /^lost: .* is not confirmed to be complete/,
    )
    t.match(found({ completeUntil, copying: { done: 1, total: 3 } }), /^passing: the history is being copied/)
    t.match(found({}, true), /^note: the archive has no keys/)
    const location = 'file:///mnt/keys'
    t.equal(found({ keys: { location, problem: null } }, true), '')
    t.match(
      found({ keys: { location, problem: 'it is full' } }, true),
      /^lost: the newest keys are not copied to file:/,
    )
    t.equal(found({ isWriter: false, problem: 'it is away' }), '', 'who copies tells it')
  },
)

t.test('a member that could not go on with the archive is named', async t => {
  const state = stateOf([node('a'), node('b')], [])
  const found = (archive: Parameters<typeof archiving>[1]): string =>
    checkArchiveLocations(sources({ state, running: [archiving('a'), archiving('b', archive)] }))
      .map(({ what, because = '' }) => `${what} ${because}`)
      .join()
  t.equal(found({}), '')
  t.equal(found({ increments: null }), '', 'it has not looked yet')
  t.match(found(null), /node b has no archive, and node a file:/)
  t.match(found({ location: 'file:///other' }), /node b has the archive file:\/\/\/other/)
  t.match(found({ increments: 0 }), /node b finds nothing in the archive/)
  t.equal(found({ increments: 250 }), '')
  t.match(
    found({ increments: 5000 }),
    /node a copies to the archive .* finds 200 increments .* node b sees 5000/,
  )
  t.match(found({ problem: 'there is no folder' }), /node b could not continue .* there is no folder/)
  const silent = [{ peerId: 'peer-b', name: 'b', why: 'older' as const }]
  t.match(checkArchiveLocations(sources({ state, silent, running: [archiving('a', { isWriter: false })] })), [
    { what: /^nothing is copied to the archive .* node b runs an earlier release/ },
  ])
  t.same(checkArchiveLocations(sources({ state, silent, running: [archiving('a')] })), [])
  const older = { peerId: 'peer-b', name: 'b', runs: [] }
  t.same(checkArchiveLocations(sources({ state, running: [archiving('a'), older] })), [])
  t.same(checkArchiveLocations(sources({ state, running: [archiving('a', null), archiving('b', null)] })), [])
})

t.test(
  'what rests in the archive only is watched: damage, an archive that is away, and who holds it up',
  t => {
    const left = { entries: 9, heldUpBy: null, problem: null }
    const found = (partial: object): string =>
      checkOffloadedEvents(sources({ running: [archiving('a', partial)] }))
        .map(({ tone, what }) => `${tone ?? 'lost'}: ${what}`)
        .join()
    t.equal(found({ damage: null, left }), '')
    t.match(found({ damage: 'it is cut off' }), /^lost: node a has found the archive .* damaged/)
    t.match(found({ left: { ...left, problem: 'no folder' } }), /^lost: old events that node a has offloaded/)
    t.match(
      found({ left: { ...left, heldUpBy: 'query balance has not read them' } }),
      /^note: .* query balance/,
    )
    t.end()
  },
)
