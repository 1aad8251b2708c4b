// Commits the proposals and confirms the reads of all partitions that this node leads, with one statement in flight.
//
// After a refusal or an unknown result, the leader steps down and never resends. The next takeover fences the old
// statement, and confirms whatever it wrote.
import { messageOf } from '../core/errors.ts'
import type { Entry } from '../raft/entry.ts'
import { entryBytes } from '../raft/entry-bytes.ts'
import type { CacheWriter } from './cache-writer.ts'
import type { EngineContext } from './engine-context.ts'
import { endOf } from './log-end.ts'
import type { LogGroup } from './log-group.ts'
import { type Append, isTransient } from './log-store.ts'
import { refusedRetryMs } from './log-timing.ts'

/** A statement is closed after the proposal with which it reaches this size. */
const statementBytesMax = 2 * 1024 * 1024

export interface Committer {
  /** Notes that the group has proposals or reads. */
  add(group: LogGroup): void
  /** Starts a statement unless one is in flight. */
  flush(): void
  /** Like `flush`, but sends an empty statement if nothing waits. It needs the same connection, privileges and table locks. */
  probe(): void
  /** Whether the statement in flight concerns this group. */
  isCommitting(group: LogGroup): boolean
  isIdle(): boolean
}

/** One group's part of a statement. */
interface Part {
  readonly group: LogGroup
  readonly epoch: number
  readonly append: Append
  readonly reads: readonly number[]
}

export function createCommitter(
  context: EngineContext,
  init: { readonly cache: CacheWriter; readonly onCommitted: (group: LogGroup) => void },
): Committer {
  const { self, database, clock, health, watch } = context
  /** In the order of their arrival, so that a busy partition cannot starve another. */
  const waiting = new Set<LogGroup>()
  /** Null while no statement is in flight, and empty during a probe. */
  let inFlight: readonly Part[] | null = null

  function takeParts(): readonly Part[] {
    const parts: Part[] = []
    let bytes = 0
    for (const group of [...waiting]) {
      if (bytes >= statementBytesMax) break
      waiting.delete(group)
      const entries: Entry[] = []
      let taken = 0
      for (const proposal of group.queue) {
        if (bytes >= statementBytesMax) break
        for (const entry of proposal) {
          entries.push(entry)
          bytes += entryBytes(entry)
        }
        taken += 1
      }
      group.queue.splice(0, taken)
      if (group.queue.length > 0) waiting.add(group)
      const reads = group.reads.splice(0)
      if (entries.length + reads.length === 0) continue
      const { partition, term, epoch, accepted: after } = group
      parts.push({ group, epoch, reads, append: { partition, term, after, entries } })
    }
    return parts.sort((a, b) => a.append.partition - b.append.partition)
  }

  function flush(): void {
    if (inFlight !== null) return
    const parts = takeParts()
    if (parts.length > 0) send(parts)
  }

  function send(parts: readonly Part[]): void {
    inFlight = parts
    const appends = parts.map(({ append }) => append)
    context.settle(
      database.commit(self, appends),
      advanced => {
        watch.succeeded('commit')
        for (const part of parts) {
          if (advanced.has(part.append.partition)) committed(part)
          else stepDown(part, 'the database refused its commit')
        }
        finish()
      },
      error => {
        health.failed(error)
        watch.failed('commit', error)
        for (const part of parts) {
          watch.failed(part.group, error)
          if (part.group.phase === 'starting' && !isTransient(error)) repeatNoop(part)
          else stepDown(part, `its commit failed: ${messageOf(error)}`)
        }
        finish()
      },
    )
  }

  function finish(): void {
    for (const { group } of inFlight ?? []) if (group.phase !== 'serving') context.schedule(group)
    inFlight = null
    init.cache.flush()
    flush()
  }

  function committed({ group, epoch, append: { entries }, reads }: Part): void {
    // If the leadership has ended meanwhile, the group reads these entries as a follower.
    const isCurrent = group.epoch === epoch
    const last = entries.at(-1)
    if (isCurrent && last !== undefined) {
      group.confirmed = endOf(last)
      init.cache.append(group, entries)
      if (group.phase === 'starting') group.open()
      init.onCommitted(group)
    }
    for (const context of reads)
      group.listener.read({ context, index: isCurrent ? group.confirmed.index : null })
  }

  function stepDown({ group, epoch, reads }: Part, reason: string): void {
    if (group.epoch === epoch) group.follow(group.term, null, reason)
    for (const context of reads) group.listener.read({ context, index: null })
  }

  /**
   * A permanent error wrote nothing, and nobody waits for the `noop`. Repeating it finds out when the error is fixed,
   * without one takeover after another.
   */
  function repeatNoop({ group, epoch, append }: Part): void {
    clock.after(refusedRetryMs, () => {
      if (group.epoch !== epoch) return
      group.queue.push(append.entries)
      context.schedule(group)
    })
  }

  return {
    add: group => void waiting.add(group),
    flush,
    probe() {
      if (inFlight === null) send(takeParts())
    },
    isCommitting: group => inFlight?.some(part => part.group === group) === true,
    isIdle: () => inFlight === null,
  }
}
