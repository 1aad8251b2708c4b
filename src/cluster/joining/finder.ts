// Discovers peers at a list of addresses. An address may lack a peer id, and a DNS name may resolve to several hosts
// that change over time. Names are therefore resolved and dialled repeatedly, and an unresponsive host delays no other.
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import { backoffMs, withDeadline, withHardDeadline } from '../../time/waiting.ts'

/** The deadline for one address. A host that drops packets never reports an error. */
const dialMsMax = 5000
const resolveMsMax = 5000
/** The backoff between two attempts for one name. */
const retryBackoff = { backoffMsMin: 500, backoffMsMax: 5000 }

export interface Finder {
  /** The ids of the discovered peers that are connected, in the order of the addresses. */
  peers(): readonly string[]
  /** Whether every address has answered or failed at least once. */
  hasTriedAll(): boolean
  /** An error message for each address that could not be reached. */
  obstacles(): readonly string[]
  stop(): void
}

export interface FinderInit {
  readonly mesh: Pick<Mesh, 'peerId' | 'connect' | 'resolve' | 'isConnected' | 'relayOf'>
  readonly clock: Clock
  readonly addresses: readonly string[]
  /** Checked before each attempt but the first. Defaults to always true. */
  readonly isNeeded?: () => boolean
  /** Skips the first attempt, because the addresses have just been dialled. */
  readonly wasTried?: boolean
  /** Called when a peer has just been connected. */
  readonly onFound: (peerId: string) => void
}

/** One host that an address resolves to. */
interface Host {
  peerId: string | undefined
  obstacle: string | undefined
  isDialling: boolean
}

export function createFinder(init: FinderInit): Finder {
  const { mesh, clock, addresses, isNeeded = () => true, onFound } = init
  const stopping = new AbortController()
  const names = addresses.map(address => ({
    address,
    hosts: new Map<string, Host>(),
    obstacle: undefined as string | undefined,
    attempts: init.wasTried === true ? 1 : 0,
    stop: (() => {}) as Cancel,
  }))
  type Named = (typeof names)[number]

  async function dial(address: string, host: Host): Promise<void> {
    host.isDialling = true
    try {
      const connect = (signal: AbortSignal): Promise<string> => mesh.connect(address, { signal })
      host.peerId = await withDeadline(clock, dialMsMax, connect, stopping.signal)
      host.obstacle = undefined
      if (host.peerId !== mesh.peerId && !stopping.signal.aborted) onFound(host.peerId)
    } catch (error) {
      host.peerId = undefined
      host.obstacle = textOf(error)
    }
    host.isDialling = false
  }

  const isDone = ({ peerId }: Host): boolean =>
    peerId !== undefined &&
    (peerId === mesh.peerId || (mesh.isConnected(peerId) && mesh.relayOf(peerId) === undefined))

  async function resolveAndDial(name: Named): Promise<void> {
    if (name.attempts > 0 && !isNeeded()) return
    const late = (): GlynError =>
      new GlynError('PEER_UNREACHABLE', `${name.address}: its name was not resolved in ${resolveMsMax} ms`)
    let found: readonly string[] = []
    try {
      found = await withHardDeadline(clock, resolveMsMax, () => mesh.resolve(name.address), {
        late,
        outer: stopping.signal,
      })
      name.obstacle = undefined
    } catch (error) {
      name.obstacle = textOf(error)
    }
    if (stopping.signal.aborted) return
    name.attempts += 1
    for (const address of name.hosts.keys()) if (!found.includes(address)) name.hosts.delete(address)
    for (const address of found) {
      const host = name.hosts.getOrInsertComputed(address, () => ({
        peerId: undefined,
        obstacle: undefined,
        isDialling: false,
      }))
      if (!host.isDialling && !isDone(host)) void dial(address, host)
    }
  }

  for (const name of names) {
    const scheduleRetry = (): void => {
      if (stopping.signal.aborted) return
      name.stop = clock.after(
        backoffMs(name.attempts, retryBackoff),
        () => void resolveAndDial(name).finally(scheduleRetry),
      )
    }
    if (init.wasTried === true) scheduleRetry()
    else void resolveAndDial(name).finally(scheduleRetry)
  }

  return {
    peers: () => {
      const found = names.flatMap(({ hosts }) => [...hosts.values()].map(({ peerId }) => peerId))
      return [...new Set(found)].filter(
        peerId => peerId !== undefined && mesh.isConnected(peerId),
      ) as string[]
    },
    hasTriedAll: () =>
      names.every(
        ({ attempts, hosts }) =>
          attempts > 0 &&
          [...hosts.values()].every(({ peerId, obstacle }) => (peerId ?? obstacle) !== undefined),
      ),
    obstacles: () =>
      names.flatMap(({ obstacle, hosts }) =>
        [obstacle, ...[...hosts.values()].map(host => host.obstacle)].filter(text => text !== undefined),
      ),
    stop() {
      stopping.abort(new GlynError('SHUTTING_DOWN', 'peer discovery has stopped'))
      for (const name of names) name.stop()
    },
  }
}

const textOf = (error: unknown): string => messageOf(error)
