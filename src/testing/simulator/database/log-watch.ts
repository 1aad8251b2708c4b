// Checks the log engine against the tables of its database, which also feed the oracle:
// - No entry, note or read of an old term follows a takeover.
// - Every cache is a prefix of the confirmed log.
// - An entry that a cache has removed does not return after a wipe.
import { peerIdOf, type ReplicaId } from '../../../core/partitions/replica-id.ts'
import type { Append, Fence } from '../../../log-engine/log-store.ts'
import type { MemoryLogTables } from '../../../log-engine/memory/memory-log-store.ts'
import { type Entry, isKnownHash } from '../../../raft/entry.ts'
import { needsNext } from '../../../store/sent-entries.ts'
import type { LocalStore } from '../../../store/store.ts'
import { type CommitOracle, sameBytes } from '../checks/commit-oracle.ts'
import type { EngineWatch } from '../checks/engine-watch.ts'
import type { Trace, TraceSubject } from '../trace.ts'
import type { StatementObserver } from './simulated-connections.ts'

export interface LogWatch extends EngineWatch {
  /** Returns the observer of a connection from the machine with this disk. */
  observerOf(storageId: string): StatementObserver
  /** Records which entries these caches have removed. No cache that is filled afterwards may get them back. */
  rememberRemoved(caches: readonly LocalStore[]): void
}

export function createLogWatch(init: {
  readonly tables: MemoryLogTables
  readonly oracle: CommitOracle
  readonly trace: Trace
  readonly violated: (text: string, about?: TraceSubject) => void
  readonly hasLostCommits: () => boolean
  /** Called when a node has taken over a partition. */
  readonly elected: (peerId: string) => void
}): LogWatch {
  const { tables, oracle, trace, violated } = init
  /** The term that the last answered commit confirmed, by disk and partition. A refusal deletes it. */
  const confirmedTerms = new Map<string, number>()
  /** As `partition/index`. */
  const removed = new Set<string>()

  function checkWriter(what: string, { partition, term, leader }: Fence): void {
    const row = tables.partitions[partition]
    if (row === undefined || (row.term === term && row.leader === leader)) return
    violated(`${peerIdOf(leader)} writes ${what} of term ${term} after the takeover in term ${row.term}`, {
      partition,
    })
  }

  const execute: StatementObserver['execute'] = (method, args, run) => {
    const before = tables.partitions.map(({ term, note, log }) => ({ term, note, length: log.length }))
    const result = run()
    for (const [partition, { term, leader, note, log }] of tables.partitions.entries()) {
      const old = before[partition]
      const added = log.slice(old?.length ?? 0)
      if (old !== undefined && term !== old.term)
        trace.record(
          `the database names ${leader === null ? 'no leader' : peerIdOf(leader)} in term ${term}`,
          { partition },
        )
      if (old !== undefined && note !== old.note) checkWriter('a note', args[0] as Fence)
      if (method === 'commit' && old !== undefined)
        for (const entry of added)
          checkWriter(`entry ${entry.index}`, { partition, term: entry.term, leader: args[0] as ReplicaId })
      oracle.committed(partition, added, { term, by: 'the database' })
    }
    if (tables.cluster?.halt != null && !init.hasLostCommits())
      violated(`the cluster is halted, although the database has lost nothing: ${tables.cluster.halt}`)
    return result
  }

  function checkCached(peerId: string, partition: number, entry: Entry): void {
    const { index, term, hash, kind } = entry
    const confirmed = oracle.log(partition)[index - 1]?.entry
    // The hash of a removed entry may be unknown.
    if (
      confirmed === undefined ||
      (isKnownHash(hash) && isKnownHash(confirmed.hash) && !sameBytes(hash, confirmed.hash))
    )
      violated(`${peerId} caches entry ${index} of term ${term}, which the database has not confirmed`, {
        partition,
      })
    if (kind === 'command' && removed.has(`${partition}/${index}`))
      violated(`entry ${index} was removed before all disks were wiped, and returns to ${peerId}`, {
        partition,
      })
  }

  return {
    observerOf: storageId => ({
      execute,
      answered(method, args, result) {
        if (method !== 'commit') return
        for (const { partition, term } of args[1] as readonly Append[]) {
          if ((result as ReadonlySet<number>).has(partition))
            confirmedTerms.set(`${storageId}/${partition}`, term)
          else confirmedTerms.delete(`${storageId}/${partition}`)
        }
      },
    }),
    rememberRemoved(caches) {
      for (const cache of caches)
        for (const { partition, lastIndex } of cache.recover())
          for (const { kind, index } of cache.log(partition).entries(1, lastIndex, Number.MAX_SAFE_INTEGER))
            if (kind === 'removed') removed.add(`${partition}/${index}`)
    },
    hardening({ peerId }, batch) {
      for (const { partition, truncateFrom, entries } of batch.partitions) {
        if (truncateFrom !== null)
          violated(`${peerId} truncates its cache from ${truncateFrom}`, { partition })
        for (const entry of entries) checkCached(peerId, partition, entry)
        const last = entries.at(-1)
        if (last !== undefined && needsNext(last))
          violated(`the cache of ${peerId} ends at ${last.index}, between entries that belong together`, {
            partition,
          })
      }
    },
    durable() {},
    sent: ({ peerId }, to) =>
      violated(`${peerId} sends ${to} a Raft frame, although a database commits the log`),
    listener(replica, partition, { listener }) {
      const { storageId, durable } = replica
      const about = { partition }
      let committedIndex = 0
      let term = 0
      return {
        committed(range) {
          trace.note(range.to)
          if (range.from !== committedIndex + 1 || durable.log(partition).term(range.to) === undefined)
            violated(
              `${replica.peerId} reports ${range.from} to ${range.to} as committed after ${committedIndex}, which its cache does not bear out`,
              about,
            )
          committedIndex = range.to
          listener.committed(range)
        },
        roleChanged(change) {
          term = change.term
          if (change.role === 'leader' && !change.canServe) init.elected(replica.peerId)
          if (change.role === 'follower' && change.leader === null)
            trace.record(`${replica.peerId} knows no leader in term ${term}: ${change.reason}`, about)
          else trace.note(term)
          listener.roleChanged(change)
        },
        read(read) {
          if (read.index !== null && confirmedTerms.get(`${storageId}/${partition}`) !== term)
            violated(
              `${replica.peerId} serves a read in term ${term}, which the database has not confirmed`,
              about,
            )
          listener.read(read)
        },
      }
    },
    // The oracle's log is that of the database, and the ledger has found the command there.
    findNotDurable: ({ replicas }) =>
      replicas === 1 ? null : `was acknowledged with ${replicas} replicas, not with the database alone`,
  }
}
