// Relays requests around a broken link. A firewall rule or a lost route may separate two peers in one or both
// directions, while a third peer reaches both. A request then goes through the third peer, and its answer returns the
// same way.
//
// Relaying never duplicates a request: a relay sends it at most once, and reports if it did not send it at all. If an
// answer is lost, the outcome is unknown, as it is on a direct link.

import type { Clock } from '../core/clock.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { encodeJson } from '../core/json/json.ts'
import { pause } from '../time/waiting.ts'
import type { Mesh } from './mesh.ts'
import type { RequestOptions, Rpc, RpcHandler } from './rpc.ts'
import { isUnsupportedMethod, unsupportedMethod } from './unsupported-method.ts'

const relayMethod = 'rpc.pass'
const echoMethod = 'rpc.echo'
/** The maximum number of relays to try for one request. */
const relaysMax = 3
/** The relay gets this share of the remaining time, so that it answers before the caller times out. */
const relayTimeShare = 0.9
/** The interval between probes of a peer that has left a request unanswered. */
const echoMs = 1000
/** This is long because a late answer still counts: the peer is busy, but the link works. */
const echoTimeoutMs = 5000

/** An {@link Rpc} that relays requests around broken links. Its methods can also be called through a relay. */
export interface Detours extends Rpc {
  /** Whether the peer is connected and has not left its last request unanswered. */
  isResponsive(peerId: string): boolean
}

/** The header of a relayed request. `from` is the original caller, and is set by the relay. */
interface RelayHeader {
  readonly to: string
  readonly from?: string
  readonly method: string
  readonly timeoutMs: number
}

export function createDetours(init: {
  readonly rpc: Rpc
  readonly mesh: Pick<Mesh, 'peerId' | 'isConnected'>
  readonly clock: Clock
  /** Only members may relay for others, and requests are relayed only to members. */
  readonly isMember: (peerId: string) => boolean
  /** Returns the peers that recently reported reaching this peer. */
  readonly ways: (peerId: string) => readonly string[]
  /** Called when a connected peer becomes unresponsive, or responsive again. */
  readonly onChange: (peerId: string) => void
}): Detours {
  const { rpc, mesh, clock, isMember } = init
  const handlers = new Map<string, RpcHandler>()
  /** The peers that are connected but unresponsive. */
  const suspected = new Set<string>()
  let isClosed = false

  const isResponsive = (peerId: string): boolean => mesh.isConnected(peerId) && !suspected.has(peerId)

  function send(
    peerId: string,
    method: string,
    body: Uint8Array,
    options: RequestOptions,
  ): Promise<Uint8Array> {
    const sentAt = clock.now()
    return rpc.request(peerId, method, body, options).catch((error: unknown) => {
      // A TIMEOUT that the peer returned, or that an abort caused, does not make the peer unresponsive.
      if (hasCode(error, 'TIMEOUT') && clock.now() - sentAt >= options.timeoutMs) suspect(peerId)
      throw error
    })
  }

  /** Probes the peer until it answers. The request may just have been slow, so any answer clears the suspicion. */
  function suspect(peerId: string): void {
    // On a slow link, the answer waits behind other data.
    if (suspected.has(peerId) || isClosed || rpc.slowLinks.isCongested(peerId)) return
    suspected.add(peerId)
    init.onChange(peerId)
    void probeUntilAnswered(peerId).then(() => {
      suspected.delete(peerId)
      init.onChange(peerId)
    })
  }

  async function probeUntilAnswered(peerId: string): Promise<void> {
    const answered = new AbortController()
    while (!isClosed && mesh.isConnected(peerId) && !answered.signal.aborted) {
      rpc.request(peerId, echoMethod, nothing, { timeoutMs: echoTimeoutMs }).then(
        () => answered.abort(),
        (error: unknown) => {
          // A peer that refuses the method has also proved that it responds.
          if (hasCode(error, 'INVALID_ARGUMENT')) answered.abort()
        },
      )
      await pause(clock, echoMs, answered.signal)
      if (rpc.slowLinks.isCongested(peerId)) return
    }
  }

  async function sendViaRelay(
    peerId: string,
    method: string,
    body: Uint8Array,
    options: RequestOptions,
  ): Promise<Uint8Array> {
    const deadline = clock.now() + options.timeoutMs
    const relays = init.ways(peerId).filter(via => via !== peerId && isResponsive(via))
    for (const via of relays.slice(0, relaysMax)) {
      const leftMs = deadline - clock.now()
      if (leftMs <= 0) break
      const head = { to: peerId, method, timeoutMs: Math.max(1, relayTimeShare * leftMs) }
      try {
        return await send(via, relayMethod, encodeRelayed(head, body), { ...options, timeoutMs: leftMs })
      } catch (error) {
        if (!wasNotRelayed(error)) throw error
      }
    }
    // Fall back to the direct link, which either works or yields the appropriate error.
    return await send(peerId, method, body, { ...options, timeoutMs: Math.max(1, deadline - clock.now()) })
  }

  rpc.serve(echoMethod, () => nothing)
  rpc.serve(relayMethod, async (from, bytes) => {
    const { head, body } = decodeRelayed(bytes)
    if (head.to === mesh.peerId) return await answer(from, head, body)
    if (!isMember(head.to) || !isResponsive(head.to))
      throw new GlynError(
        'PEER_UNREACHABLE',
        `${head.method}: the relay ${mesh.peerId} cannot reach ${head.to} either`,
        {
          details: notPassed,
        },
      )
    return await send(head.to, relayMethod, encodeRelayed({ ...head, from }, body), {
      timeoutMs: head.timeoutMs,
    })
  })

  async function answer(via: string, { method, from }: RelayHeader, body: Uint8Array): Promise<Uint8Array> {
    if (from === undefined || !isMember(via))
      throw new GlynError(
        'UNAVAILABLE',
        `${via} relayed a request, but this node does not know it as a member`,
      )
    const handler = handlers.get(method)
    if (handler !== undefined) return await handler(from, body)
    throw unsupportedMethod(method)
  }

  return {
    isResponsive,
    slowLinks: rpc.slowLinks,
    request: (peerId, method, body, options) =>
      isResponsive(peerId)
        ? send(peerId, method, body, options)
        : sendViaRelay(peerId, method, body, options),
    serve(method, handler) {
      rpc.serve(method, handler)
      handlers.set(method, handler)
    },
    close() {
      isClosed = true
      rpc.close()
    },
  }
}

const nothing = new Uint8Array(0)
const notPassed = { isPassed: false }

/** Whether the relay certainly did not forward the request. */
const wasNotRelayed = (error: unknown): boolean =>
  (hasCode(error, 'PEER_UNREACHABLE') &&
    (error.details as Partial<typeof notPassed> | undefined)?.isPassed === false) ||
  isUnsupportedMethod(error, relayMethod)

// A relayed request consists of the header's length, the header as JSON, and the unchanged body.

const lengthBytes = 4

function encodeRelayed(head: RelayHeader, body: Uint8Array): Uint8Array {
  const text = encodeJson(head)
  const length = Buffer.alloc(lengthBytes)
  length.writeUInt32BE(text.length)
  return Buffer.concat([length, text, body])
}

/** Throws INVALID_ARGUMENT if the bytes are malformed. */
function decodeRelayed(bytes: Uint8Array): { readonly head: RelayHeader; readonly body: Uint8Array } {
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const end = lengthBytes + (view.length < lengthBytes ? 0 : view.readUInt32BE())
  try {
    const { to, from, method, timeoutMs } = JSON.parse(view.toString('utf8', lengthBytes, end)) as RelayHeader
    if (typeof to === 'string' && typeof method === 'string' && timeoutMs > 0)
      return {
        head: { to, method, timeoutMs, ...(from === undefined ? {} : { from: String(from) }) },
        body: bytes.subarray(end),
      }
  } catch {
    // The error is thrown below.
  }
  throw new GlynError('INVALID_ARGUMENT', `${relayMethod}: the request to relay is malformed`)
}
