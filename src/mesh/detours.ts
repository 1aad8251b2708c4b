// Ways around a link that does not work. Two peers may not reach each other, in one direction or in both, though a third one reaches both:
// a rule of a firewall, a route that is gone. Then a request goes through the third one, and its answer comes back the same way.
//
// Nothing goes wrong twice by this: whoever passes a request on sends it once, and says so when it did not send it at all. What became of a
// request whose answer is lost is as unknown as ever.
import type { Clock } from '../core/clock.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { encodeJson } from '../core/json.ts'
import { pause } from '../time/waiting.ts'
import type { Mesh } from './mesh.ts'
import type { RequestOptions, Rpc, RpcHandler } from './rpc.ts'

const passMethod = 'rpc.pass'
const echoMethod = 'rpc.echo'
/** Others that are asked to pass one request on. */
const viaMax = 3
/** Whoever passes a request on answers before its caller gives up. */
const passedShare = 0.9
/** A peer that has left a request unanswered is asked for a sign of life, again after this long. */
const echoMs = 1000
/** A late one counts: the peer is busy, and the way to it is whole. */
const echoTimeoutMs = 5000

/** Serves and sends as any other. What is served here can also be asked for through others. */
export interface Detours extends Rpc {
  /** It is connected, and has not left unanswered what it was asked last. */
  isHeard(peerId: string): boolean
}

/** `from`: for whom a member passes it on. */
interface Passed {
  readonly to: string
  readonly from?: string
  readonly method: string
  readonly timeoutMs: number
}

export function createDetours(init: {
  readonly rpc: Rpc
  readonly mesh: Pick<Mesh, 'peerId' | 'isConnected'>
  readonly clock: Clock
  /** Members say for whom they ask, and to members requests are passed on. */
  readonly isMember: (peerId: string) => boolean
  /** Who has just said that it reaches this peer. */
  readonly ways: (peerId: string) => readonly string[]
  /** Some peer is heard again, or not any more, though it is connected all the time. */
  readonly onChange: (peerId: string) => void
}): Detours {
  const { rpc, mesh, clock, isMember } = init
  const handlers = new Map<string, RpcHandler>()
  /** Connected, and silent. */
  const doubted = new Set<string>()
  let isClosed = false

  const isHeard = (peerId: string): boolean => mesh.isConnected(peerId) && !doubted.has(peerId)

  function send(
    peerId: string,
    method: string,
    body: Uint8Array,
    options: RequestOptions,
  ): Promise<Uint8Array> {
    const sentAt = clock.now()
    return rpc.request(peerId, method, body, options).catch((error: unknown) => {
      // One that says so itself, or whose caller gave up, is not silent.
      if (hasCode(error, 'TIMEOUT') && clock.now() - sentAt >= options.timeoutMs) doubt(peerId)
      throw error
    })
  }

  /** What it was asked may just take long: that it answers anything is enough. */
  function doubt(peerId: string): void {
    if (doubted.has(peerId) || isClosed) return
    doubted.add(peerId)
    init.onChange(peerId)
    void listenFor(peerId).then(() => {
      doubted.delete(peerId)
      init.onChange(peerId)
    })
  }

  async function listenFor(peerId: string): Promise<void> {
    const heard = new AbortController()
    while (!isClosed && mesh.isConnected(peerId) && !heard.signal.aborted) {
      rpc.request(peerId, echoMethod, nothing, { timeoutMs: echoTimeoutMs }).then(
        () => heard.abort(),
        (error: unknown) => {
          // An older release refuses what it does not know, which is an answer, too.
          if (hasCode(error, 'INVALID_ARGUMENT')) heard.abort()
        },
      )
      await pause(clock, echoMs, heard.signal)
    }
  }

  async function sendAround(
    peerId: string,
    method: string,
    body: Uint8Array,
    options: RequestOptions,
  ): Promise<Uint8Array> {
    const deadline = clock.now() + options.timeoutMs
    const ways = init.ways(peerId).filter(via => via !== peerId && isHeard(via))
    for (const via of ways.slice(0, viaMax)) {
      const leftMs = deadline - clock.now()
      if (leftMs <= 0) break
      const head = { to: peerId, method, timeoutMs: Math.max(1, passedShare * leftMs) }
      try {
        return await send(via, passMethod, encodePassed(head, body), { ...options, timeoutMs: leftMs })
      } catch (error) {
        if (!wasNotPassed(error)) throw error
      }
    }
    // The last way that is left; or the error that says that there is none.
    return await send(peerId, method, body, { ...options, timeoutMs: Math.max(1, deadline - clock.now()) })
  }

  rpc.serve(echoMethod, () => nothing)
  rpc.serve(passMethod, async (from, bytes) => {
    const { head, body } = decodePassed(bytes)
    if (head.to === mesh.peerId) return await answer(from, head, body)
    if (!isMember(head.to) || !isHeard(head.to))
      throw new GlynError(
        'PEER_UNREACHABLE',
        `${head.method}: ${mesh.peerId} does not reach ${head.to} either`,
        {
          details: notPassed,
        },
      )
    return await send(head.to, passMethod, encodePassed({ ...head, from }, body), {
      timeoutMs: head.timeoutMs,
    })
  })

  async function answer(via: string, { method, from }: Passed, body: Uint8Array): Promise<Uint8Array> {
    if (from === undefined || !isMember(via))
      throw new GlynError(
        'UNAVAILABLE',
        `${via} is no member that this node has heard of, and asks for others`,
      )
    const handler = handlers.get(method)
    if (handler !== undefined) return await handler(from, body)
    const known = [...handlers.keys()].join(', ')
    throw new GlynError('INVALID_ARGUMENT', `rpc method is ${JSON.stringify(method)}; served here: ${known}`)
  }

  return {
    isHeard,
    request: (peerId, method, body, options) =>
      isHeard(peerId) ? send(peerId, method, body, options) : sendAround(peerId, method, body, options),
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

/** True when the request has certainly not left whoever was to pass it on. */
const wasNotPassed = (error: unknown): boolean =>
  (hasCode(error, 'PEER_UNREACHABLE') &&
    (error.details as Partial<typeof notPassed> | undefined)?.isPassed === false) ||
  (hasCode(error, 'INVALID_ARGUMENT') && error.message.startsWith(`rpc method is "${passMethod}"`))

// The head as JSON, behind its length, and the body as it is.

const lengthBytes = 4

function encodePassed(head: Passed, body: Uint8Array): Uint8Array {
  const text = encodeJson(head)
  const length = Buffer.alloc(lengthBytes)
  length.writeUInt32BE(text.length)
  return Buffer.concat([length, text, body])
}

/** Throws INVALID_ARGUMENT. */
function decodePassed(bytes: Uint8Array): { readonly head: Passed; readonly body: Uint8Array } {
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const end = lengthBytes + (view.length < lengthBytes ? 0 : view.readUInt32BE())
  try {
    const { to, from, method, timeoutMs } = JSON.parse(view.toString('utf8', lengthBytes, end)) as Passed
    if (typeof to === 'string' && typeof method === 'string' && timeoutMs > 0)
      return {
        head: { to, method, timeoutMs, ...(from === undefined ? {} : { from: String(from) }) },
        body: bytes.subarray(end),
      }
  } catch {
    // Said below.
  }
  throw new GlynError('INVALID_ARGUMENT', `${passMethod}: a request that was to be passed on cannot be read`)
}
