// Lets the dialling code of production open direct and relayed connections in a memory network.
import { silentLog } from '../../src/core/log.ts'
import { assembleDialling } from '../../src/mesh/dialling/assemble-dialling.ts'
import type { DialOptions, Wiring } from '../../src/mesh/dialling/wiring.ts'
import type { CreateDialling } from '../../src/mesh/memory/network-view.ts'

/** For `MemoryNetwork.setDialling`: meshes dial, probe and relay with the code and the delays of production. */
export const withRelays: CreateDialling = init => {
  const { clock, random } = init.network
  return assembleDialling({ peerId: init.peerId, clock, random, log: silentLog, wiring: createWiring(init) })
}

function createWiring(init: Parameters<CreateDialling>[0]): Wiring {
  const { network, self } = init

  /** Resolves when the delay has passed. Without one, the transfer was lost, and only the signal ends the wait. */
  const arrival = (delayMs: number | undefined, signal: AbortSignal): Promise<void> =>
    new Promise((resolve, reject) => {
      signal.throwIfAborted()
      const cancel = delayMs === undefined ? undefined : network.later(delayMs, resolve)
      signal.addEventListener('abort', () => {
        cancel?.()
        reject(signal.reason)
      })
    })

  async function knock(
    to: string,
    address: string,
    { signal, onAnswer, onSecretRefused }: DialOptions,
  ): Promise<void> {
    const from = self().peerId
    const delayMs = network.delayOf({ from, to, kind: 'dial', bytes: 0 })
    await arrival(address === `/memory/${to}` ? delayMs : undefined, signal)
    if (network.find(to) === undefined) throw new Error(`${address} refuses the connection`)
    onAnswer()
    if (network.acceptsSecret(from, to)) return
    onSecretRefused?.()
    throw new Error(`${address} closed the connection`)
  }

  function join(peerId: string, relay?: string): void {
    const obstacle = init.join(peerId, relay)
    if (obstacle !== undefined) throw new Error(obstacle)
  }

  return {
    isUp: peerId => self().isLinked(peerId),
    hasConnection: peerId => self().isLinked(peerId),
    isAllowed: peerId => self().admits(peerId),
    relayOf: peerId => self().connectionTo(peerId)?.route.relay,
    dialledAt: peerId =>
      self().connectionTo(peerId)?.route.dialler === self().peerId ? [`/memory/${peerId}`] : [],
    async dial(peerId, address, options) {
      await knock(peerId, address, options)
      join(peerId)
    },
    async probe(peerId, address, options) {
      await knock(peerId, address, options)
      network.find(peerId)?.dialling?.onDialledBy(self().peerId)
    },
    async dialThrough(relay, request, signal) {
      const from = self().peerId
      await arrival(network.delayOf({ from, to: relay, kind: 'frame', bytes: 0 }), signal)
      const dialling = self().isLinked(relay) ? network.find(relay)?.dialling : undefined
      const refusal =
        dialling === undefined ? 'the connection has closed' : await dialling.refusalOf(from, request)
      if (refusal !== undefined) throw new Error(refusal)
      signal.throwIfAborted()
      join(request.to, relay)
    },
    async greet(peerId) {
      if (!self().isLinked(peerId)) throw new Error('the peer closed the connection')
    },
    hangUp: peerId => self().disconnect(peerId),
  }
}
