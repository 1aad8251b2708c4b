// A replica that is far behind fetches whole blocks from any member, instead of single entries from the leader. Blocks
// are a quarter of the size, and their rows are never written. The Raft group keeps voting and answering heartbeats
// from the log on disk, which is consistent after each chunk. Only appends are dropped meanwhile. The replica's next
// response reports its progress to the leader.
//
// Earlier releases do not know this request. If no member supplies blocks, the leader sends the missing entries as
// usual.

import type { Clock } from '../core/clock.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import { controllerPartition } from '../core/partition-of.ts'
import { peerIdOf } from '../core/replica-id.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { RaftMessage } from '../raft/message.ts'
import { readWithFetch } from '../store/read-with-fetch.ts'
import { decodeBlocks, encodeBlocks } from '../store/sent-blocks.ts'
import type { LocalStore, SentBlock } from '../store/store.ts'
import { pause } from '../time/waiting.ts'
import type { RaftGroup } from './raft-groups.ts'

const method = 'raft.blocks'
/** Compressed bytes per chunk. A chunk occupies the disk thread for about 10 ms, during which commits wait. */
const chunkBytes = 48 * 1024
const requestTimeoutMs = 2000
/** Each chunk is followed by an equally long pause, up to this limit, so that commands take priority. */
const pauseMsMax = 50
/** The polling interval while Raft finishes its pending writes. */
const holdMs = 5
const holdsMax = 400
/** The delay before another transfer, because a busy partition can also lag briefly. */
const cooldownMs = 30_000
/** The limit on concurrent transfers. For further partitions, the leader sends entries. */
const transfersMax = 4

export interface BlockTransfer {
  /** Must be called before a message is stepped. Returns true if a transfer makes the message unnecessary. */
  replaces(group: RaftGroup, message: RaftMessage): boolean
  isInProgress(partition: number): boolean
  stop(): void
}

interface BlocksRequest {
  readonly partition: number
  readonly afterIndex: number
}

export function createBlockTransfer(init: {
  readonly peerId: string
  readonly rpc: Rpc
  readonly store: Pick<LocalStore, 'readBlocks' | 'takeBlocks' | 'fetch'>
  readonly clock: Clock
  readonly log: Log
  /** A replica that lags by at most this many entries gets them from the leader. */
  readonly nearMax: number
  readonly maySpeak: (peerId: string) => boolean
  readonly isConnected: (peerId: string) => boolean
  /** Whether the group's replica has not moved away. */
  readonly isAwake: (group: RaftGroup) => boolean
  /** Runs consensus code and handles its errors. */
  readonly guard: (action: () => void) => void
  readonly schedule: (group: RaftGroup) => void
}): BlockTransfer {
  const { peerId: self, rpc, store, clock, log, nearMax, guard, schedule } = init
  const { readBlocks, takeBlocks } = store
  /** The transfers by partition. The leader's entries interfere only once blocks arrive. */
  const transfers = new Map<number, 'asking' | 'taking'>()
  /** The earliest time of each partition's next transfer. */
  const notBefore = new Map<number, number>()
  let isStopped = false

  rpc.serve(method, (from, body) => {
    if (!init.maySpeak(from)) throw new GlynError('FORBIDDEN', `${from} is not a member of this cluster`)
    const { partition, afterIndex } = decodeJson<BlocksRequest>(body)
    if (readBlocks === undefined) return encodeBlocks({ lastIndex: 0, blocks: [] })
    // The blocks come from the archive if they have been offloaded.
    const read = readWithFetch(store, () => readBlocks(partition, { afterIndex, bytesMax: chunkBytes }))
    return read instanceof Promise ? read.then(encodeBlocks) : encodeBlocks(read)
  })

  const lastInBlocks = (partition: number): number =>
    readBlocks?.(partition, { afterIndex: 0, bytesMax: 0 }).lastIndex ?? 0

  /**
   * Requests blocks from the first member that is far enough ahead. The leader is asked last, because it is busy. A
   * member that has none or does not respond is added to `skipped`, since waiting for it before every chunk would take
   * days.
   */
  async function requestBlocks(
    group: RaftGroup,
    leader: string,
    skipped: Set<string>,
  ): Promise<readonly SentBlock[]> {
    const { partition, raft } = group
    const afterIndex = lastInBlocks(partition)
    const { voters, learners } = raft.configuration
    const others = [...voters, ...learners].map(peerIdOf).filter(peer => peer !== self && peer !== leader)
    for (const peer of [...others, leader]) {
      if (skipped.has(peer) || !init.maySpeak(peer) || !init.isConnected(peer)) continue
      try {
        const body = encodeJson({ partition, afterIndex } satisfies BlocksRequest)
        const answer = await rpc.request(peer, method, body, { timeoutMs: requestTimeoutMs })
        const { lastIndex, blocks } = decodeBlocks(answer)
        if (lastIndex - raft.lastIndex > nearMax && blocks[0]?.firstIndex === afterIndex + 1) return blocks
      } catch (error) {
        log.debug({ partition, peer, error: String(error) }, 'raft: a member has sent no blocks')
      }
      skipped.add(peer)
    }
    return []
  }

  /** Suspends Raft's own writes. Returns false if they do not finish, or if this replica leads. */
  async function suspendWrites({ raft }: RaftGroup): Promise<boolean> {
    for (let attempt = 0; attempt < holdsMax && !isStopped; attempt += 1) {
      if (raft.takeCommitted()) return true
      await pause(clock, holdMs)
    }
    return false
  }

  /** Transfers one chunk. Returns false if there was nothing to transfer. */
  async function transferChunk(group: RaftGroup, leader: string, skipped: Set<string>): Promise<boolean> {
    const blocks = await requestBlocks(group, leader, skipped)
    if (blocks.length === 0 || isStopped || takeBlocks === undefined) return false
    const { partition, raft } = group
    transfers.set(partition, 'taking')
    if (!(await suspendWrites(group))) return false
    let isMore = false
    try {
      const end = await takeBlocks(partition, blocks)
      isMore = end !== null
      guard(() => raft.tookCommitted(end))
    } catch (error) {
      guard(() => raft.tookCommitted(null))
      // Any other error is a store failure, which the next write reports.
      if (hasCode(error, 'STORE_CORRUPT')) {
        // If this node compressed entries since the request, the blocks no longer follow its last block.
        isMore = lastInBlocks(partition) >= (blocks[0]?.firstIndex ?? 0)
        if (!isMore)
          log.warn({ partition, error: String(error) }, 'raft: blocks of another member could not be used')
      }
    }
    schedule(group)
    return isMore
  }

  async function run(group: RaftGroup, leader: string): Promise<void> {
    const { partition, raft } = group
    const before = raft.lastIndex
    const skipped = new Set<string>()
    for (let isMore = true; isMore && !isStopped && init.isAwake(group); ) {
      const startedAt = clock.now()
      isMore = await transferChunk(group, leader, skipped)
      if (isMore) await pause(clock, Math.min(clock.now() - startedAt, pauseMsMax))
    }
    if (raft.lastIndex > before)
      log.info(
        { partition, from: before + 1, through: raft.lastIndex },
        'raft: copied compressed history from other members',
      )
  }

  return {
    replaces(group, message) {
      const { partition, raft } = group
      if (message.type !== 'append' || takeBlocks === undefined) return false
      const state = transfers.get(partition)
      if (state !== undefined) return state === 'taking'
      if (message.commit - raft.lastIndex <= nearMax || partition === controllerPartition) return false
      if (transfers.size >= transfersMax || clock.now() < (notBefore.get(partition) ?? 0)) return false
      transfers.set(partition, 'asking')
      run(group, peerIdOf(message.from))
        .catch((error: unknown) =>
          guard(() => {
            throw error
          }),
        )
        .finally(() => {
          transfers.delete(partition)
          notBefore.set(partition, clock.now() + cooldownMs)
        })
      return false
    },
    isInProgress: partition => transfers.has(partition),
    stop() {
      isStopped = true
    },
  }
}
