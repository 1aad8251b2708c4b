// Tracks members with a slow disk. A leader waits for its own disk on every command, so such a member hands over its
// leaderships and gets none while another node can lead. It announces its state itself, and hands over only to peers
// that have acknowledged it, because others would hand the leadership back.
import type { Cancel, Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { LocalStore } from '../store/store.ts'
import { repeat } from '../time/waiting.ts'
import { createDiskPace, type PaceLimits, type SlowDisk, sampleIntervalMs } from './disk-pace.ts'

export const slowDiskMethod = 'cluster.slowDisk'
const announceIntervalMs = 5000
const announceTimeoutMs = 1000
/** An announcement that is not repeated within this time expires, because the peer has recovered or is gone. */
const forgetMs = 17_000
/**
 * The interval of small test writes while the disk is slow. A node that leads nothing may have nothing else to write.
 */
const probeIntervalMs = 2000
/** The key in the store's settings that the test writes use. */
const probeSetting = 'disk.tried'

export interface SlowDisks {
  start(): void
  stop(): void
  /** The state of this node's disk, or null if it is healthy. */
  here(): SlowDisk | null
  /** Whether the member is as fit to lead as the others. For this node, true means that it need not hand over. */
  mayLead(peerId: string): boolean
  /** Changes whenever the result of `mayLead` changes. */
  revision(): number
}

export function createSlowDisks(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly store: Pick<LocalStore, 'write' | 'syncs'>
  /** The other members that are connected. */
  readonly peers: () => readonly string[]
  readonly isMember: (peerId: string) => boolean
  /** Simulations use shorter limits. */
  readonly limits?: PaceLimits | undefined
}): SlowDisks {
  const { self, rpc, clock, log, store, isMember } = init
  const pace = createDiskPace(() => clock.now(), init.limits)
  /** When each peer last announced that its disk is slow. */
  const announcedAt = new Map<string, number>()
  /** The peers that have acknowledged that this node's disk is slow. */
  const acknowledgedBy = new Set<string>()
  const cancels: Cancel[] = []
  let isProbing = false
  let revision = 0

  rpc.serve(slowDiskMethod, (from, body) => {
    if (!isMember(from)) return new Uint8Array()
    const isSlow = body[0] === 1
    if (isSlow !== announcedAt.has(from)) revision += 1
    if (isSlow) announcedAt.set(from, clock.now())
    else announcedAt.delete(from)
    return new Uint8Array()
  })

  function sample(): void {
    const times = store.syncs?.()
    if (times === undefined) return
    const before = pace.slow()
    pace.sample(times)
    const slow = pace.slow()
    for (const [peerId, atMs] of announcedAt)
      if (clock.now() - atMs >= forgetMs) {
        announcedAt.delete(peerId)
        revision += 1
      }
    if ((before === null) === (slow === null)) return
    revision += 1
    if (slow === null) log.info({}, 'node: the disk is no longer slow')
    else
      log.warn(
        { syncMs: Math.round(slow.syncMs) },
        'node: the disk is slow, so this node hands over its leaderships where possible. Check the health of the disk, and which other programs use it',
      )
    void announce()
  }

  /** An earlier release does not know this method and never acknowledges, so it gets no leadership from this node. */
  async function announce(): Promise<void> {
    const isSlow = pace.slow() !== null
    if (!isSlow && acknowledgedBy.size === 0) return
    const message = Uint8Array.of(isSlow ? 1 : 0)
    const peers = init.peers()
    for (const peerId of acknowledgedBy) if (!peers.includes(peerId)) acknowledgedBy.delete(peerId)
    await Promise.all(
      peers.map(async peerId => {
        try {
          await rpc.request(peerId, slowDiskMethod, message, { timeoutMs: announceTimeoutMs })
          if (isSlow === acknowledgedBy.has(peerId)) return
          if (isSlow) acknowledgedBy.add(peerId)
          else acknowledgedBy.delete(peerId)
          revision += 1
        } catch (error) {
          if (acknowledgedBy.delete(peerId)) revision += 1
          log.debug(
            { peerId, error: String(error) },
            'cluster: a member did not receive the disk status of this node',
          )
        }
      }),
    )
  }

  async function probeDisk(): Promise<void> {
    if (pace.slow() === null || isProbing) return
    isProbing = true
    try {
      const settings = { [probeSetting]: String(Math.floor(clock.wallTime())) }
      await store.write({ partitions: [], snapshots: [], settings })
    } catch (error) {
      // A failed write stops the node, which reports the error.
      log.debug({ error: String(error) }, 'node: the disk probe failed')
    } finally {
      isProbing = false
    }
  }

  return {
    start() {
      cancels.push(
        repeat(clock, sampleIntervalMs, sample),
        repeat(clock, announceIntervalMs, announce),
        repeat(clock, probeIntervalMs, () => void probeDisk()),
      )
    },
    stop() {
      for (const cancel of cancels.splice(0)) cancel()
    },
    here: () => pace.slow(),
    mayLead: peerId =>
      peerId === self
        ? pace.slow() === null
        : !announcedAt.has(peerId) && (pace.slow() === null || acknowledgedBy.has(peerId)),
    revision: () => revision,
  }
}
