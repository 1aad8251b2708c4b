// Records and logs the role changes of this node's replicas, with their reasons. Elections come in bursts, because a
// failed node led many partitions, so simultaneous changes share one log line.

import type { Cancel, Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import { peerIdOf } from '../core/partitions/replica-id.ts'
import { routine } from '../core/text/terminal-hints.ts'
import type { Role, RoleChange } from '../raft/raft.ts'

/** The number of changes kept per partition, which covers several elections. */
const recordsMax = 24
/** Changes within this time are logged together. */
const gatherMs = 250
/** The maximum number of partitions listed in one line. */
const listedMax = 12

export interface RoleRecord {
  /** The wall-clock time on this node. */
  readonly timeMs: number
  readonly role: Role
  readonly term: number
  /** The leader's peer id. */
  readonly leader: string | null
  readonly reason: string
}

export interface RoleHistory {
  changed(partition: number, change: RoleChange): void
  /** Returns how often a replica on this node has become a leader. */
  leaderships(): number
  /** Returns the partition's role changes, oldest first. */
  of(partition: number): readonly RoleRecord[]
  /** Logs the buffered changes. */
  stop(): void
}

export function createRoleHistory(init: {
  readonly clock: Clock
  readonly log: Log
  /** Returns a node's name for log messages. The records keep the peer ids. */
  readonly nameOf: (peerId: string) => string
  /** The first word of the log messages. Defaults to `raft`. */
  readonly source?: string
}): RoleHistory {
  const { clock, log, nameOf, source = 'raft' } = init
  const records = new Map<number, RoleRecord[]>()
  let leaderships = 0
  /** The buffered log entries by message, each with its partitions. */
  let gathered = new Map<string, { readonly tell: LogEntry; readonly partitions: number[] }>()
  let cancel: Cancel | undefined

  function flush(): void {
    cancel?.()
    cancel = undefined
    const batch = gathered
    gathered = new Map()
    for (const { tell: entry, partitions: unsorted } of batch.values()) {
      const partitions = unsorted.toSorted((a, b) => a - b)
      const fields = { partitions, reason: entry.reason, ...routine }
      log[entry.level](
        fields,
        `${source}: ${entry.what} partition ${abbreviate(partitions)}: ${entry.reason}`,
      )
    }
  }

  function gather(partition: number, entry: LogEntry): void {
    const key = `${entry.what}\n${entry.reason}`
    const before = gathered.get(key)
    if (before === undefined) gathered.set(key, { tell: entry, partitions: [partition] })
    else before.partitions.push(partition)
    cancel ??= clock.after(gatherMs, flush)
  }

  return {
    changed(partition, { role, term, leader: leaderId, reason: rawReason }) {
      const leader = leaderId === null ? null : peerIdOf(leaderId)
      const reason = replaceReplicaIds(rawReason, peerId => peerId)
      const before = records.get(partition) ?? []
      const last = before.at(-1)
      // A leader that begins to serve has not changed its role.
      if (last !== undefined && last.role === role && last.term === term && last.leader === leader) return
      records.set(partition, [
        ...before.slice(1 - recordsMax),
        { timeMs: clock.wallTime(), role, term, leader, reason },
      ])
      if (role === 'leader') leaderships += 1
      const entry = logEntryOf(last?.role, { role, reason: replaceReplicaIds(rawReason, nameOf) })
      if (entry !== undefined) gather(partition, entry)
    },
    leaderships: () => leaderships,
    of: partition => records.get(partition) ?? [],
    stop: flush,
  }
}

interface LogEntry {
  readonly level: 'info' | 'warn'
  readonly what: string
  readonly reason: string
}

function logEntryOf(
  before: Role | undefined,
  now: { readonly role: Role; readonly reason: string },
): LogEntry | undefined {
  if (now.role === 'leader') {
    const reason = now.reason.replace(/^elected in term \d+: /, '')
    return { level: 'info', what: 'this node leads', reason }
  }
  if (before === 'leader') {
    // biome-ignore lint/plugin: Raft's reasons are fixed words, and choose only a line of the log.
    const level = now.reason === 'lost its majority' ? 'warn' : 'info'
    return {
      level,
      what: 'this node no longer leads',
      reason: now.reason
        .replace(/^higher term \d+/, 'a higher term')
        .replace(/^following (.*)/, '$1 leads now'),
    }
  }
  // biome-ignore lint/plugin: Raft's reasons are fixed words, and choose only a line of the log.
  if (now.role === 'follower' && now.reason.startsWith('refused by a majority'))
    return { level: 'info', what: 'this node was not elected in', reason: now.reason }
  return undefined
}

/** Replaces each `peer/storage` id in the reason with a readable name. */
const replaceReplicaIds = (reason: string, format: (peerId: string) => string): string =>
  reason.replaceAll(/([^\s/]+)\/[0-9a-f-]{36}\b/g, (_, peerId: string) => format(peerId))

const abbreviate = (partitions: readonly number[]): string =>
  partitions.length <= listedMax
    ? partitions.join(', ')
    : `${partitions.slice(0, listedMax).join(', ')} and ${partitions.length - listedMax} more`
