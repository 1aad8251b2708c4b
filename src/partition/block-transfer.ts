// A replica that lacks much takes whole blocks from any member that has them, instead of each entry from the leader: they are a quarter of the
// size, and their rows are never written. The Raft group stays open: it votes and answers heartbeats with the log that is on the disk,
// which is whole after each piece. Only appends are dropped meanwhile. Afterwards the leader hears with the next answer how far this replica is.
//
// Earlier releases do not know the question. Whoever has no answer, or no blocks, is as before: the leader sends what is missing.

import type { Clock } from '../core/clock.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import { controllerPartition } from '../core/partition-of.ts'
import { peerIdOf } from '../core/replica-id.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { RaftMessage } from '../raft/message.ts'
import { readElsewhere } from '../store/read-elsewhere.ts'
import { decodeBlocks, encodeBlocks } from '../store/sent-blocks.ts'
import type { LocalStore, SentBlock } from '../store/store.ts'
import { pause } from '../time/waiting.ts'
import type { RaftGroup } from './raft-groups.ts'

const method = 'raft.blocks'
/** Of deflated text: some ten milliseconds of the disk's thread, during which commits wait. */
const pieceBytes = 48 * 1024
const askTimeoutMs = 2000
/** After a piece there is a pause, as long as it took, but no longer than this: commands come first. */
const pauseMsMax = 50
/** What raft has under way is written first. */
const holdMs = 5
const holdsMax = 400
/** After this long others are asked again: a busy partition also lacks much for a moment. */
const againMs = 30_000
/** Partitions at once. For others the leader sends entries, as before. */
const transfersMax = 4

export interface BlockTransfer {
  /** To be asked before a message is stepped. True: it is dropped, because blocks come instead. */
  replaces(group: RaftGroup, message: RaftMessage): boolean
  isUnderWay(partition: number): boolean
  stop(): void
}

interface Question {
  readonly partition: number
  readonly afterIndex: number
}

export function createBlockTransfer(init: {
  readonly peerId: string
  readonly rpc: Rpc
  readonly store: Pick<LocalStore, 'readBlocks' | 'takeBlocks' | 'fetch'>
  readonly clock: Clock
  readonly log: Log
  /** Who lacks no more than so many entries gets them from the leader. */
  readonly nearMax: number
  readonly maySpeak: (peerId: string) => boolean
  readonly isConnected: (peerId: string) => boolean
  /** Its replica has not moved away. */
  readonly isAwake: (group: RaftGroup) => boolean
  /** Runs consensus code. */
  readonly guard: (action: () => void) => void
  readonly schedule: (group: RaftGroup) => void
}): BlockTransfer {
  const { peerId: self, rpc, store, clock, log, nearMax, guard, schedule } = init
  const { readBlocks, takeBlocks } = store
  /** Partitions that are asked for, and whether blocks come: only then the leader's entries would be in their way. */
  const underWay = new Map<number, 'asking' | 'taking'>()
  /** When a partition may be asked for again. */
  const notBefore = new Map<number, number>()
  let isStopped = false

  rpc.serve(method, (from, body) => {
    if (!init.maySpeak(from)) throw new GlynError('FORBIDDEN', `${from} is no member of this cluster`)
    const { partition, afterIndex } = decodeJson<Question>(body)
    if (readBlocks === undefined) return encodeBlocks({ lastIndex: 0, blocks: [] })
    // From the archive, where no member has them any more.
    const read = readElsewhere(store, () => readBlocks(partition, { afterIndex, bytesMax: pieceBytes }))
    return read instanceof Promise ? read.then(encodeBlocks) : encodeBlocks(read)
  })

  const lastInBlocks = (partition: number): number =>
    readBlocks?.(partition, { afterIndex: 0, bytesMax: 0 }).lastIndex ?? 0

  /**
   * Blocks that bring this replica much further, from the first who has some; the leader is asked last, because it has other work. Who has none,
   * or does not answer, is `useless` from then on: to wait for it before each piece would take days.
   */
  async function ask(group: RaftGroup, leader: string, useless: Set<string>): Promise<readonly SentBlock[]> {
    const { partition, raft } = group
    const afterIndex = lastInBlocks(partition)
    const { voters, learners } = raft.configuration
    const others = [...voters, ...learners].map(peerIdOf).filter(peer => peer !== self && peer !== leader)
    for (const peer of [...others, leader]) {
      if (useless.has(peer) || !init.maySpeak(peer) || !init.isConnected(peer)) continue
      try {
        const body = encodeJson({ partition, afterIndex } satisfies Question)
        const answer = await rpc.request(peer, method, body, { timeoutMs: askTimeoutMs })
        const { lastIndex, blocks } = decodeBlocks(answer)
        if (lastIndex - raft.lastIndex > nearMax && blocks[0]?.firstIndex === afterIndex + 1) return blocks
      } catch (error) {
        log.debug({ partition, peer, error: String(error) }, 'raft: a member has sent no blocks')
      }
      useless.add(peer)
    }
    return []
  }

  /** False: what raft has to write does not end, or it leads. */
  async function hasHeld({ raft }: RaftGroup): Promise<boolean> {
    for (let attempt = 0; attempt < holdsMax && !isStopped; attempt += 1) {
      if (raft.takeCommitted()) return true
      await pause(clock, holdMs)
    }
    return false
  }

  /** False: there was nothing to take. */
  async function takeSome(group: RaftGroup, leader: string, useless: Set<string>): Promise<boolean> {
    const blocks = await ask(group, leader, useless)
    if (blocks.length === 0 || isStopped || takeBlocks === undefined) return false
    const { partition, raft } = group
    underWay.set(partition, 'taking')
    if (!(await hasHeld(group))) return false
    let isMore = false
    try {
      const end = await takeBlocks(partition, blocks)
      isMore = end !== null
      guard(() => raft.tookCommitted(end))
    } catch (error) {
      guard(() => raft.tookCommitted(null))
      // Anything else is a failure of the store, which whoever writes next is told.
      if (hasCode(error, 'STORE_CORRUPT')) {
        // This node has compressed entries by itself since it asked: what was sent does not follow them.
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
    const useless = new Set<string>()
    for (let isMore = true; isMore && !isStopped && init.isAwake(group); ) {
      const startedAt = clock.now()
      isMore = await takeSome(group, leader, useless)
      if (isMore) await pause(clock, Math.min(clock.now() - startedAt, pauseMsMax))
    }
    if (raft.lastIndex > before)
      log.info(
        { partition, from: before + 1, through: raft.lastIndex },
        'raft: took compressed history of other members',
      )
  }

  return {
    replaces(group, message) {
      const { partition, raft } = group
      if (message.type !== 'append' || takeBlocks === undefined) return false
      const state = underWay.get(partition)
      if (state !== undefined) return state === 'taking'
      if (message.commit - raft.lastIndex <= nearMax || partition === controllerPartition) return false
      if (underWay.size >= transfersMax || clock.now() < (notBefore.get(partition) ?? 0)) return false
      underWay.set(partition, 'asking')
      run(group, peerIdOf(message.from))
        .catch((error: unknown) =>
          guard(() => {
            throw error
          }),
        )
        .finally(() => {
          underWay.delete(partition)
          notBefore.set(partition, clock.now() + againMs)
        })
      return false
    },
    isUnderWay: partition => underWay.has(partition),
    stop() {
      isStopped = true
    },
  }
}
