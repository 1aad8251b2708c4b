// A replica that is far behind fetches committed history in bulk from any member, instead of appends from the leader:
// first whole blocks, if both nodes compress, and then entries. The store verifies the hash chain of each chunk, and
// writes it in one transaction, so an interrupted copy leaves a shorter log that is valid. The Raft group keeps voting
// and answering heartbeats from that log. Only appends are dropped meanwhile.
//
// Each node paces only its own work: a busy sender gets small requests with pauses, and a busy receiver small writes with
// pauses. If no member supplies history, the leader sends it as usual.

import type { Clock } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import { faultOf } from '../core/failures/faults.ts'
import type { Log } from '../core/log.ts'
import { controllerPartition } from '../core/partitions/partition-of.ts'
import { peerIdOf } from '../core/partitions/replica-id.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { Append, RaftMessage } from '../raft/message.ts'
import type { CommittedEnd } from '../raft/raft.ts'
import { writeSentEntries } from '../store/sent-entries.ts'
import type { LocalStore } from '../store/store.ts'
import { pause } from '../time/waiting.ts'
import { type CopyPace, pauseMsAfter } from './copy-pace.ts'
import { createHistoryCalls, type EntriesChunk, type EntriesRequest } from './history-calls.ts'
import type { RaftGroup } from './raft-groups.ts'

/**
 * A chunk of entries has this size for each entry of `nearMax`, so the simulator's short logs have many chunks, too. The
 * usual 256 kB cost the sender about 10 ms, and the receiver's disk thread 20 ms.
 */
const chunkBytesPerEntry = 256
/**
 * An idle receiver offers the bytes of this many full chunks to its store together. With random ids, each transaction
 * rewrites most of the partition's index of commands, so fewer transactions write much less.
 */
const runChunksMax = 12
/** On a slow network, a run ends after this long, so that the other copies get their turns. */
const runMsMax = 2000
/** The polling interval while Raft finishes its pending writes. */
const holdMs = 5
const holdsMax = 400
/** The delay before another copy, because a busy partition can also lag briefly. */
const cooldownMs = 30_000
/** A member that has not answered one copy is asked by none for this long. Each wait would block the other copies. */
const silentMs = 10_000
/** The limit on concurrent copies. For further partitions, the leader sends entries. */
const copiesMax = 32
/** On an idle receiver, one chunk travels while another is written. On a busy one, the copies take turns. */
const unpacedChunksMax = 2
/** The leader learns the progress at this interval. Otherwise it would report the move as stalled. */
const reportMs = 10_000

export interface BulkCopies {
  /** Must be called before a message is stepped. Returns true if a copy makes the message unnecessary. */
  replaces(group: RaftGroup, message: RaftMessage): boolean
  isInProgress(partition: number): boolean
  stop(): void
}

interface Copy {
  readonly group: RaftGroup
  readonly leader: string
  /** The leader's entries interfere only once history arrives. */
  state: 'asking' | 'taking'
  /** The members that have no more to give, or have failed. Waiting for one before every chunk would take days. */
  readonly skipped: { readonly blocks: Set<string>; readonly entries: Set<string> }
  /** The last append that was dropped and is not answered yet. */
  dropped: Append | null
  /** The commit index in the leader's latest append. */
  leaderCommit: number
  reportedAt: number
  /** The member whose entries last continued the local log. Only that one is asked for several chunks. */
  provenSender: string | null
  entriesLeft: number
  /** True if the last chunk did not reduce `entriesLeft`, because commands arrive faster than chunks. */
  isFallingBehind: boolean
}

/** The outcome of one request. `skip` moves on to the next member, and `stop` ends the copy. */
type Outcome = 'more' | 'skip' | 'stop'

export function createBulkCopies(init: {
  readonly peerId: string
  readonly rpc: Rpc
  readonly store: Pick<
    LocalStore,
    'readBlocks' | 'takeBlocks' | 'takeEntries' | 'fetch' | 'log' | 'recover' | 'write' | 'compresses'
  >
  readonly clock: Clock
  readonly log: Log
  readonly pace: CopyPace
  /** A replica that lags by at most this many entries gets them from the leader. */
  readonly nearMax: number
  readonly maySpeak: (peerId: string) => boolean
  readonly isConnected: (peerId: string) => boolean
  /** Undefined if this node has no replica of the partition, or it has moved away. */
  readonly groupOf: (partition: number) => RaftGroup | undefined
  /** Runs consensus code and handles its errors. */
  readonly guard: (action: () => void) => void
  readonly schedule: (group: RaftGroup) => void
}): BulkCopies {
  const { peerId: self, rpc, store, clock, log, pace, nearMax, maySpeak, groupOf, guard, schedule } = init
  const { takeBlocks, takeEntries = (partition, sent) => writeSentEntries(store, partition, sent) } = store
  const statusOf = (partition: number) => groupOf(partition)?.raft.status()
  const entriesBytes = nearMax * chunkBytesPerEntry
  const calls = createHistoryCalls({ rpc, store, pace, maySpeak, statusOf, entriesBytes })
  const copies = new Map<number, Copy>()
  /** The earliest time of each partition's next copy. */
  const notBefore = new Map<number, number>()
  const silentUntil = new Map<string, number>()
  /** The copies that wait for their turn, and the number that have one. */
  const waiting: (() => void)[] = []
  let turns = 0
  /** The end of the pause that the last sender asked for. */
  let pausedUntilMs = 0
  let isStopped = false

  const isActive = ({ group }: Copy): boolean => !isStopped && groupOf(group.partition) === group
  const lastInBlocks = (partition: number): number =>
    store.readBlocks?.(partition, { afterIndex: 0, bytesMax: 0 }).lastIndex ?? 0

  /** Returns the next member to ask. The leader is asked last, because it is busy. */
  function senderOf({ group, leader }: Copy, skipped: ReadonlySet<string>): string | undefined {
    const { voters, learners } = group.raft.configuration
    const others = [...voters, ...learners].map(peerIdOf).filter(peer => peer !== self && peer !== leader)
    const isSilent = (peer: string): boolean => clock.now() < (silentUntil.get(peer) ?? 0)
    return [...others, leader].find(
      peer => !skipped.has(peer) && !isSilent(peer) && maySpeak(peer) && init.isConnected(peer),
    )
  }

  /** Returns undefined if the member fails. It is then asked for nothing else. */
  async function ask<Answer extends { readonly pausePercent: number }>(
    copy: Copy,
    peer: string,
    call: () => Promise<Answer>,
  ): Promise<Answer | undefined> {
    if (!copy.isFallingBehind && clock.now() < pausedUntilMs) await pause(clock, pausedUntilMs - clock.now())
    try {
      const startedAt = clock.now()
      const answer = await call()
      pausedUntilMs = clock.now() + pauseMsAfter(clock.now() - startedAt, answer.pausePercent / 100)
      return answer
    } catch (error) {
      const { partition } = copy.group
      log.debug({ partition, peer, error: String(error) }, 'raft: a member has sent no history')
      copy.skipped.entries.add(peer)
      if (hasCode(error, 'TIMEOUT')) silentUntil.set(peer, clock.now() + silentMs)
      return undefined
    }
  }

  /** Writes a chunk while Raft's own writes are suspended. */
  async function take(
    copy: Copy,
    peer: string,
    chunk: { write(): Promise<CommittedEnd | null>; isOvertaken(): boolean },
  ): Promise<Outcome> {
    const { group } = copy
    const { partition, raft } = group
    copy.state = 'taking'
    // This fails while Raft is writing, and if this replica leads.
    for (let attempt = 0; !isActive(copy) || !raft.takeCommitted(); attempt += 1) {
      if (!isActive(copy) || attempt === holdsMax) return 'stop'
      await pause(clock, holdMs)
    }
    let end: CommittedEnd | null = null
    try {
      end = await chunk.write()
      return end !== null || chunk.isOvertaken() ? 'more' : 'skip'
    } catch (error) {
      // Any other error is a store failure, which the next write reports.
      if (!hasCode(error, 'STORE_CORRUPT')) return 'stop'
      if (chunk.isOvertaken()) return 'more'
      log.warn(
        { partition, peer, error: String(error), fault: faultOf(error) },
        'raft: history of another member could not be used',
      )
      return 'skip'
    } finally {
      guard(() => raft.tookCommitted(end))
      schedule(group)
    }
  }

  async function copyBlocks(
    copy: Copy,
    peer: string,
    write: NonNullable<typeof takeBlocks>,
  ): Promise<Outcome> {
    const { partition, raft } = copy.group
    const afterIndex = lastInBlocks(partition)
    const answer = await ask(copy, peer, () => calls.blocks(peer, { partition, afterIndex }))
    if (answer === undefined) return 'skip'
    const { lastIndex, blocks } = answer
    if (lastIndex - raft.lastIndex <= nearMax || blocks[0]?.firstIndex !== afterIndex + 1) return 'skip'
    return await take(copy, peer, {
      write: () => write(partition, blocks),
      // This node has compressed entries since the request.
      isOvertaken: () => lastInBlocks(partition) > afterIndex,
    })
  }

  /** Returns consecutive chunks that follow `afterIndex`, or none if the member has none or fails. */
  async function fetchRun(copy: Copy, peer: string, afterIndex: number): Promise<readonly EntriesChunk[]> {
    const { partition } = copy.group
    // A store that compresses would have to do so for the whole run at once, while commits wait.
    let bytesLeft = peer === copy.provenSender && store.compresses !== true ? runChunksMax * entriesBytes : 0
    const untilMs = clock.now() + runMsMax
    const chunks: EntriesChunk[] = []
    do {
      const isSmall = copy.state === 'asking' || pace.pauseRatio() > 0
      const size: EntriesRequest['size'] = copy.isFallingBehind ? 'large' : isSmall ? 'small' : undefined
      const request = { partition, afterIndex: chunks.at(-1)?.lastIndex ?? afterIndex, size }
      const chunk = await ask(copy, peer, () => calls.entries(peer, request))
      if (chunk === undefined || chunk.lastIndex === request.afterIndex) break
      chunks.push(chunk)
      bytesLeft -= chunk.sent.length
      if (chunk.entriesLeft === 0) break
    } while (bytesLeft > 0 && pace.pauseRatio() === 0 && clock.now() < untilMs && isActive(copy))
    return chunks
  }

  /** The store may take only the first few chunks, because other writes are waiting. */
  async function takeRun(
    copy: Copy,
    peer: string,
    { afterIndex, chunks }: { readonly afterIndex: number; readonly chunks: readonly EntriesChunk[] },
  ): Promise<Outcome> {
    const { partition, raft } = copy.group
    const [first, ...following] = chunks.map(({ sent }) => sent)
    if (first === undefined) return 'more'
    const outcome = await take(copy, peer, {
      write: () => takeEntries(partition, first, following),
      // An append of the leader has arrived since the request.
      isOvertaken: () => raft.lastIndex !== afterIndex,
    })
    const taken = 1 + chunks.findIndex(({ lastIndex }) => lastIndex === raft.lastIndex)
    if (outcome !== 'more' || taken === 0) return outcome
    copy.provenSender = peer
    reportIfDue(copy)
    return await takeRun(copy, peer, { afterIndex: raft.lastIndex, chunks: chunks.slice(taken) })
  }

  async function copyEntries(copy: Copy, peer: string): Promise<Outcome> {
    const afterIndex = copy.group.raft.lastIndex
    const chunks = await fetchRun(copy, peer, afterIndex)
    const answer = chunks.at(-1)
    if (answer === undefined) return 'skip'
    // The leader's appends cost both nodes more, so they bring only what arrives during the last chunk.
    const isLast = answer.entriesLeft === 0 || Math.max(copy.entriesLeft, answer.entriesLeft) <= nearMax
    copy.isFallingBehind = answer.entriesLeft >= copy.entriesLeft
    copy.entriesLeft = answer.entriesLeft
    const outcome = await takeRun(copy, peer, { afterIndex, chunks })
    return outcome === 'more' && isLast ? 'skip' : outcome
  }

  /** Copies one chunk from the first member that has one. Returns false if the copy has ended. */
  async function copyChunk(copy: Copy): Promise<boolean> {
    const { skipped } = copy
    while (isActive(copy)) {
      const withBlocks = takeBlocks && senderOf(copy, skipped.blocks)
      const peer = withBlocks ?? senderOf(copy, skipped.entries)
      if (peer === undefined) break
      const isBlocks = takeBlocks !== undefined && withBlocks !== undefined
      const outcome = await (isBlocks ? copyBlocks(copy, peer, takeBlocks) : copyEntries(copy, peer))
      if (outcome !== 'skip') return outcome === 'more'
      skipped[isBlocks ? 'blocks' : 'entries'].add(peer)
      copy.entriesLeft = Number.POSITIVE_INFINITY
    }
    return false
  }

  function grantTurns(): void {
    const turnsMax = pace.pauseRatio() > 0 ? 1 : unpacedChunksMax
    while (waiting.length > 0 && turns < turnsMax) {
      turns += 1
      waiting.shift()?.()
    }
  }

  async function copyChunkInTurn(copy: Copy): Promise<boolean> {
    // The leader may promote a replica that is this near, and commits would then wait for the turns of other copies.
    if (copy.leaderCommit - copy.group.raft.lastIndex <= nearMax) return await copyChunk(copy)
    await new Promise<void>(resolve => {
      waiting.push(resolve)
      grantTurns()
    })
    try {
      const startedAt = clock.now()
      const isMore = await copyChunk(copy)
      const pauseMs = copy.isFallingBehind ? 0 : pauseMsAfter(clock.now() - startedAt, pace.pauseRatio())
      if (isMore && pauseMs > 0) await pause(clock, pauseMs)
      return isMore
    } finally {
      turns -= 1
      grantTurns()
    }
  }

  /** Steps the last dropped append without its entries, as a late message. The response carries the progress. */
  function report(copy: Copy): void {
    const { group, dropped } = copy
    copy.dropped = null
    if (dropped === null || !isActive(copy) || !maySpeak(peerIdOf(dropped.from))) return
    guard(() => group.raft.step(dropped))
    schedule(group)
  }

  function reportIfDue(copy: Copy): void {
    if (clock.now() - copy.reportedAt < reportMs) return
    copy.reportedAt = clock.now()
    report(copy)
  }

  async function run(copy: Copy): Promise<void> {
    const { partition, raft } = copy.group
    const before = raft.lastIndex
    // The first chunk waits for no turn, because the leader sends entries until it has arrived.
    for (let isMore = await copyChunk(copy); isMore; isMore = await copyChunkInTurn(copy)) reportIfDue(copy)
    report(copy)
    if (copy.state === 'taking' && raft.lastIndex > before)
      log.info({ partition, from: before + 1, through: raft.lastIndex }, 'raft: copied history in bulk')
  }

  function start(group: RaftGroup, { from, commit }: Append): void {
    const copy: Copy = {
      group,
      leader: peerIdOf(from),
      leaderCommit: commit,
      state: 'asking',
      skipped: { blocks: new Set(), entries: new Set() },
      dropped: null,
      reportedAt: clock.now(),
      provenSender: null,
      entriesLeft: Number.POSITIVE_INFINITY,
      isFallingBehind: false,
    }
    copies.set(group.partition, copy)
    run(copy)
      .catch((error: unknown) =>
        guard(() => {
          throw error
        }),
      )
      .finally(() => {
        copies.delete(group.partition)
        notBefore.set(group.partition, clock.now() + cooldownMs)
      })
  }

  return {
    replaces(group, message) {
      const { partition, raft } = group
      if (message.type !== 'append' || partition === controllerPartition) return false
      const copy = copies.get(partition)
      if (copy?.state === 'taking') {
        copy.dropped = { ...message, entries: [] }
        copy.leaderCommit = message.commit
        return true
      }
      if (copy !== undefined || message.commit - raft.lastIndex <= nearMax) return false
      if (copies.size < copiesMax && clock.now() >= (notBefore.get(partition) ?? 0)) start(group, message)
      return false
    },
    isInProgress: partition => copies.has(partition),
    stop() {
      isStopped = true
    },
  }
}
