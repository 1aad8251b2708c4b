// Watches how old the newest backup is, as far as the cluster was told, and how far the archive is behind. Whether somebody
// has copied the key files of a stopped node, nobody can see from here.
import type { ArchiveState } from '../../api/archive-status.ts'
import { members } from '../../cluster/cluster-state.ts'
import { formatDuration } from '../../core/format.ts'
import type { Finding } from '../promise.ts'
import type { StatusSources } from '../status-sources.ts'

const dayMs = 24 * 60 * 60 * 1000
/** Of nightly backups, one may fail. */
const ageMsMin = 2 * dayMs
/** A cluster on several machines that is so old, and never had one, hears of it. */
const withoutMsMax = 3 * dayMs
/** An archive with more pieces has been there for some time: each member looks every ten minutes. */
const emptyMax = 100

/**
 * A backup is expected again if it was one of a series, or if the cluster is on several machines: whoever tries something on a laptop is
 * left in peace.
 */
export function ofBackups({ state, store, nowMs, running }: StatusSources): Finding[] {
  // That database has its own backups; and an archive is one.
  if (store.type === 'shared' || running.some(({ archive }) => archive != null)) return []
  const [last, before] = state.backups
  const isOnMachines = machinesOf(state) > 1
  if (last === undefined) {
    const bornMs = bornAt(state.settings?.clusterId ?? '')
    if (!isOnMachines || bornMs === undefined || nowMs - bornMs < withoutMsMax) return []
    const what =
      'this cluster was never told of a backup. Replicas do not replace one: a mistake reaches all of them'
    return [{ id: 'none', what, todo: 'see glyn-node backup --help', tone: 'note' }]
  }
  if (!isOnMachines && !last.isRepeated) return []
  const lastMs = Date.parse(last.takenAt)
  const usualMs = before === undefined ? 0 : lastMs - Date.parse(before.takenAt)
  const dueMs = lastMs + Math.max(ageMsMin, 2 * usualMs)
  if (nowMs < dueMs) return []
  return [
    {
      id: 'late',
      what: `the newest backup is ${formatDuration(nowMs - lastMs)} old`,
      todo: 'look at what the timer of glyn-node backup says, or make one',
      sinceMs: dueMs,
    },
  ]
}

/** A restore point is made every ten seconds. */
const behindMsMax = 60_000

/** By the member that copies. */
export function ofArchive({ self, running, nowMs, hasKeys }: StatusSources): Finding[] {
  const archive = running.find(({ peerId }) => peerId === self)?.archive
  if (archive?.isWriter !== true) return []
  const { location, completeUntil, copying, problem } = archive
  const keys = hasKeys ? ofKeys(archive.keys) : []
  const behindMs = completeUntil === null ? null : nowMs - Date.parse(completeUntil)
  if (problem === null && copying !== null) {
    const percent = Math.floor((100 * copying.done) / copying.total)
    const what = `the history is being copied to the archive ${location}`
    return [...keys, { id: 'copying', what, todo: `${percent} % are there`, tone: 'passing' }]
  }
  if (problem === null && (behindMs ?? 0) < behindMsMax) return keys
  const what =
    behindMs === null
      ? `nothing can be restored from the archive ${location} yet, as far as this node knows`
      : `the archive ${location} is ${formatDuration(behindMs)} behind`
  const todo = 'cure that; what is missing waits on the nodes and is copied by itself'
  return [...keys, { id: 'behind', what, because: problem ?? undefined, todo }]
}

function ofKeys(keys: ArchiveState['keys']): Finding[] {
  const about = { id: 'keys', todo: null }
  if (keys == null) {
    const what =
      'the archive has no keys, so encrypted data cannot be read after a restore: name another place for them with --keys-to'
    return [{ ...about, what, tone: 'note' }]
  }
  if (keys.problem === null) return []
  const what = `the newest keys are not copied to ${keys.location}, so some encrypted data could not be read after a restore`
  return [{ ...about, what, because: keys.problem }]
}

/** Whoever copies next has to go on in the same place. */
export function ofOtherArchives({ self, running, silent, state }: StatusSources): Finding[] {
  const here = running.find(({ peerId }) => peerId === self)
  const writer = running.find(({ archive }) => archive?.isWriter === true)
  const older = silent.find(({ why }) => why === 'older')
  if (writer === undefined && older !== undefined && here?.archive != null) {
    const what = `nothing is copied to the archive ${here.archive.location}: node ${older.name} runs an earlier release, which cannot do that, and seems to lead the controller`
    return [{ id: older.peerId, what, todo: 'upgrade it' }]
  }
  const copying = writer ?? here
  if (copying?.archive === undefined) return []
  const location = copying.archive?.location ?? null
  const many = copying.archive?.increments ?? 0
  return running.flatMap(({ peerId, name, archive }): Finding[] => {
    if (archive === undefined || peerId === copying.peerId || state.nodes.get(peerId)?.role !== 'full')
      return []
    const other = archive?.location ?? null
    if (other !== location) {
      const what = `node ${name} has ${other === null ? 'no archive' : `the archive ${other}`}, and node ${copying.name} ${location === null ? 'none' : location}. Only the leader of the controller copies`
      return [{ id: peerId, what, todo: 'start all members with the same --archive' }]
    }
    if (archive === null) return []
    if (archive.problem !== null) {
      const what = `node ${name} could not go on with the archive ${location}`
      return [{ id: peerId, what, because: archive.problem, todo: 'cure that before it has to' }]
    }
    // Its own count is up to ten minutes old, and nothing is ever taken away.
    if ((archive.increments ?? 0) - many >= emptyMax) {
      const what = `node ${copying.name} copies to the archive ${location} and finds ${many} pieces there, where node ${name} sees ${archive.increments}`
      return [
        {
          id: peerId,
          what,
          todo: `mount the same folder on both: what ${copying.name} has may be its own disk`,
        },
      ]
    }
    if (archive.increments !== 0 || many < emptyMax) return []
    const what = `node ${name} finds nothing in the archive ${location}, where node ${copying.name} has written`
    return [{ id: peerId, what, todo: 'mount the same folder there' }]
  })
}

/** By their addresses. Those on loopback are one machine. */
function machinesOf(state: StatusSources['state']): number {
  const hosts = members(state).map(({ addresses }) =>
    addresses
      .map(address => address.split('/')[2] ?? '')
      .find(host => !/^(127\.|::1$|localhost$|$)/.test(host)),
  )
  return new Set(hosts.filter(host => host !== undefined)).size
}

/** Ids of clusters are UUIDs of version 7, which begin with the time. */
function bornAt(clusterId: string): number | undefined {
  const [, high, low] = /^([0-9a-f]{8})-([0-9a-f]{4})-7/.exec(clusterId) ?? []
  return high === undefined || low === undefined ? undefined : Number.parseInt(high + low, 16)
}

/** What rests in the archive only has to be whole there, and within reach. */
export function ofOldEvents({ running }: StatusSources): Finding[] {
  return running.flatMap(({ peerId, name, archive }): Finding[] => {
    if (archive === undefined || archive === null) return []
    const { location, damage = null, left } = archive
    const damaged: Finding[] =
      damage === null
        ? []
        : [
            {
              id: `${peerId}/damage`,
              what: `node ${name} has found the archive ${location} damaged`,
              because: damage,
              todo: 'the member that copies writes it again when it reads it back, if a node still has that history; otherwise restore the file from a copy of the archive. No old events leave a node that are not whole there',
            },
          ]
    const away: Finding[] =
      left === undefined || left.problem === null
        ? []
        : [
            {
              id: `${peerId}/away`,
              what: `old events that node ${name} has left to the archive ${location} cannot be read`,
              because: left.problem,
              todo: 'cure that: whoever needs them waits, and everything else goes on',
            },
          ]
    const held: Finding[] =
      left === undefined || left.heldUpBy === null
        ? []
        : [
            {
              id: `${peerId}/held`,
              what: `old events stay on node ${name}: ${left.heldUpBy}`,
              todo: null,
              tone: 'note',
            },
          ]
    return [...damaged, ...away, ...held]
  })
}
