// The health check for the age of backups.
import t from 'tap'
import type { BackupNote, ClusterNode } from '../../../src/cluster/cluster-state.ts'
import { checkBackupAge } from '../../../src/features/backup/health-checks.ts'
import { archiving, node, nowMs, sources, stateOf } from '../../diagnosis/some-sources.ts'

const hourMs = 60 * 60 * 1000
const dayMs = 24 * hourMs
const at = (agoMs: number, isRepeated = true): BackupNote => ({
  takenAt: new Date(nowMs - agoMs).toISOString(),
  isRepeated,
})
const on = (...hosts: readonly string[]): ClusterNode[] =>
  hosts.map((host, index) => node(`${index}`, { addresses: [`/ip4/${host}/tcp/4001/p2p/x`] }))
const laptop = on('127.0.0.1', '127.0.0.1', '127.0.0.1')
const machines = on('10.0.0.1', '10.0.0.2', '10.0.0.3')

function reported(nodes: readonly ClusterNode[], backups: readonly BackupNote[], ageMs = 30 * dayMs): string {
  const time = (nowMs - ageMs).toString(16).padStart(12, '0')
  const state = stateOf(nodes, ['a'])
  const clusterId = `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-000000000000`
  const settings = { topic: 't', scope: 's', partitions: 1, replicas: 3, clusterId }
  const [found] = checkBackupAge(sources({ state: { ...state, settings, backups } }))
  return found === undefined ? 'nothing' : `${found.tone ?? 'late'}: ${found.what}`
}

t.test('a stopped series is reported after two days, or after twice its usual interval', async t => {
  t.equal(reported(laptop, [at(hourMs)]), 'nothing')
  t.equal(reported(laptop, [at(47 * hourMs), at(71 * hourMs)]), 'nothing', 'one nightly backup may fail')
  t.equal(reported(laptop, [at(49 * hourMs), at(73 * hourMs)]), 'late: the newest backup is 2 d 1 h old')
  t.equal(reported(laptop, [at(13 * dayMs), at(20 * dayMs)]), 'nothing', 'weekly ones')
  t.equal(reported(laptop, [at(15 * dayMs), at(22 * dayMs)]), 'late: the newest backup is 15 d old')
})

t.test('a missing or single old backup is reported only for a cluster on several machines', async t => {
  t.equal(reported(laptop, []), 'nothing')
  t.equal(reported(laptop, [at(9 * dayMs, false)]), 'nothing')
  t.match(reported(machines, [at(9 * dayMs, false)]), /^late/)
  t.equal(reported(machines, [], 2 * dayMs), 'nothing')
  t.match(reported(machines, []), /^action-note: no backup of this cluster has been recorded/)
  t.same(checkBackupAge(sources({ state: { ...stateOf(machines, []), backups: [] } })), [], 'of no known age')
})

t.test('an old backup is not reported if the cluster has an archive', async t => {
  const state = { ...stateOf(machines, []), backups: [at(9 * dayMs)] }
  t.same(checkBackupAge(sources({ state, running: [archiving('a')] })), [])
})
