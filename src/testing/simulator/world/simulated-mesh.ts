// The mesh as one process sees it. Incoming messages wait while the process is paused, and are dropped once it is dead.
// Gossip can be delayed, duplicated and reordered.
import type { Mesh } from '../../../mesh/mesh.ts'
import { decodeRaftFrame, encodeRaftFrame } from '../../../replication/raft-frame.ts'
import type { SimulatedProcess } from './simulated-process.ts'

export interface SimulatedMeshInit {
  readonly mesh: Mesh
  readonly process: SimulatedProcess
  /**
   * Returns the delay of each delivery of a gossip message. `[0]` delivers it once and immediately, and `[]` drops it.
   */
  readonly gossipDelaysMs: () => readonly number[]
  /** The partitions whose messages are dropped. */
  readonly silent: ReadonlySet<number>
  /** Called with every frame before it is sent. */
  readonly onSend: (to: string, channel: 'raft' | 'bulk' | 'rpc', frame: Uint8Array) => void
  readonly after: (delayMs: number, action: () => void) => void
}

export function createSimulatedMesh(init: SimulatedMeshInit): Mesh {
  const { mesh, process } = init
  /** Delays the settlement of a promise while the process is paused. Its own abort is no input, and reaches it even as it exits. */
  const whenRunning = <T>(promise: Promise<T>, signal?: AbortSignal): Promise<T> =>
    new Promise<T>((resolve, reject) => {
      promise.then(
        value => process.deliver(() => resolve(value)),
        (error: unknown) => (signal?.aborted === true ? reject(error) : process.deliver(() => reject(error))),
      )
    })

  function withoutSilent(to: string, bytes: Uint8Array): Uint8Array {
    if (init.silent.size === 0) return bytes
    const frame = decodeRaftFrame(bytes, { fromPeer: mesh.peerId, toPeer: to })
    const messages = frame.messages.filter(({ partition }) => !init.silent.has(partition))
    return encodeRaftFrame({ ...frame, messages })
  }

  return {
    ...mesh,
    connect: (address, options) => whenRunning(mesh.connect(address, options), options.signal),
    resolve: address => whenRunning(mesh.resolve(address)),
    onPeerChange: listener =>
      mesh.onPeerChange((peerId, connected) => process.deliver(() => listener(peerId, connected))),
    send(to, channel, frame) {
      init.onSend(to, channel, frame)
      return mesh.send(to, channel, channel === 'rpc' ? frame : withoutSilent(to, frame))
    },
    handle: (channel, handler) =>
      mesh.handle(channel, (from, frame) => process.deliver(() => handler(from, frame))),
    subscribe: (topic, handler) =>
      mesh.subscribe(topic, {
        ...handler,
        validate: (from, data) => (process.state === 'running' ? handler.validate(from, data) : 'accept'),
        handle(from, data) {
          for (const delayMs of init.gossipDelaysMs()) {
            init.after(delayMs, () =>
              process.deliver(() => {
                if (handler.validate(from, data) === 'accept') handler.handle(from, data)
              }),
            )
          }
        },
      }),
    setRecordRules: rules =>
      mesh.setRecordRules({
        ...rules,
        validate: (key, value) =>
          new Promise<void>((resolve, reject) => {
            process.deliver(() => void rules.validate(key, value).then(resolve, reject))
          }),
      }),
    putRecord: (key, value, options) => whenRunning(mesh.putRecord(key, value, options), options.signal),
    getRecord: (key, options) => whenRunning(mesh.getRecord(key, options), options.signal),
  }
}
