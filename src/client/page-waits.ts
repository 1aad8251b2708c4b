// A member holds a request for a page of events until there are some. This ends that wait, and the subscription behind it,
// as soon as the client has left.
import { decodeJson, encodeJson } from '../core/json/json.ts'
import type { Rpc } from '../mesh/rpc.ts'

const endMethod = 'client.events-end'
const endTimeoutMs = 2000

export interface PageWaits {
  /** Runs `read` with a controller that aborts when the client leaves. */
  run<Page>(
    peerId: string,
    id: number | undefined,
    read: (leaving: AbortController) => Promise<Page>,
  ): Promise<Page>
  /** Ends the waits of one client, or of all. */
  endAll(peerId?: string): void
}

/** The member's side. */
export function createPageWaits(rpc: Pick<Rpc, 'serve'>): PageWaits {
  /** The ids of the running waits, by client. */
  const waitsByPeer = new Map<string, Map<AbortController, number | undefined>>()
  rpc.serve(endMethod, (peerId, body) => {
    const ended = decodeJson<number>(body)
    for (const [leaving, id] of waitsByPeer.get(peerId) ?? []) if (id === ended) leaving.abort()
    return encodeJson(null)
  })
  return {
    async run(peerId, id, read) {
      const leaving = new AbortController()
      const waits = waitsByPeer.get(peerId) ?? new Map<AbortController, number | undefined>()
      waitsByPeer.set(peerId, waits.set(leaving, id))
      try {
        return await read(leaving)
      } finally {
        waits.delete(leaving)
        if (waits.size === 0) waitsByPeer.delete(peerId)
      }
    },
    endAll(peerId) {
      for (const one of peerId === undefined ? waitsByPeer.keys() : [peerId])
        for (const leaving of waitsByPeer.get(one)?.keys() ?? []) leaving.abort()
    },
  }
}

let lastId = 0

/** The client's side. `ask` must send the id with its request, and fail when the signal aborts. */
export async function askForPage<Page>(
  rpc: Pick<Rpc, 'request'>,
  peerId: string,
  signal: AbortSignal | undefined,
  ask: (id: number) => Promise<Page>,
): Promise<Page> {
  lastId += 1
  const id = lastId
  try {
    return await ask(id)
  } catch (error) {
    // If this request is lost or refused, the wait ends at its own deadline.
    if (signal?.aborted === true)
      rpc.request(peerId, endMethod, encodeJson(id), { timeoutMs: endTimeoutMs }).catch(() => undefined)
    throw error
  }
}
