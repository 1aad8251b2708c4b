// The worker side of a thread of the pool. It gives each plugin a channel of its own over the thread's one port.
import { getHeapStatistics } from 'node:v8'
import { parentChannel } from '../../threads/own-messages.ts'
import type { PluginLoad } from '../start-thread.ts'
import { takeOutput } from '../thread-output.ts'
import type { FromPoolThread, LoadedCode, ToPoolThread } from './pool-messages.ts'
import { type ThreadActivity, trackActivity } from './thread-activity.ts'

/** Node never unloads a module, so a thread that has grown beyond this is not reused for another trial. */
const reusableBytesMax = 64 * 1024 ** 2

/** The thread's end of the message channel of one plugin. */
export interface PluginChannel<ToThread, FromThread> {
  post(message: FromThread, transferred?: readonly ArrayBuffer[]): void
  /** Call it once. Earlier messages wait for it. */
  onMessage(listener: (message: ToThread) => void): void
  /** Ends the plugin. If one of its timers keeps the thread alive, the thread is terminated after a while. */
  close(): void
}

export interface ReceivedPlugin<ToThread, FromThread> {
  readonly id: number
  readonly load: PluginLoad
  readonly channel: PluginChannel<ToThread, FromThread>
  onLoaded(loaded: LoadedCode): void
}

export function receivePlugins<ToThread, FromThread>(
  activity: ThreadActivity,
  run: (plugin: ReceivedPlugin<ToThread, FromThread>) => void,
): void {
  const tracker = trackActivity(activity)
  const listeners = new Map<number, (message: ToThread) => void>()
  const { post, onMessage } = parentChannel<ToPoolThread, FromPoolThread>()
  takeOutput(output => post({ type: 'output', id: tracker.running(), output }))

  function add(id: number, load: PluginLoad): void {
    const early: ToThread[] = []
    listeners.set(id, message => void early.push(message))
    const channel: PluginChannel<ToThread, FromThread> = {
      post: (message, transferred) => post({ type: 'message', id, message }, transferred),
      onMessage(listener) {
        listeners.set(id, listener)
        queueMicrotask(() => {
          for (const message of early.splice(0)) listener(message)
        })
      },
      close() {
        // The plugin's last reports leave first.
        if (listeners.delete(id)) setImmediate(() => post({ type: 'closed', id, isReusable: isReusable() }))
      },
    }
    run({ id, load, channel, onLoaded: loaded => post({ type: 'loaded', id, ...loaded }) })
  }

  onMessage(received => {
    if (received.type === 'ping') {
      tracker.answerPing()
      return
    }
    tracker.enter(received.id)
    if (received.type === 'add') add(received.id, received.load)
    else listeners.get(received.id)?.(received.message as ToThread)
  })

  const ownResources = countResources()
  function isReusable(): boolean {
    const { used_heap_size: heap, external_memory: buffers } = getHeapStatistics()
    return countResources() <= ownResources && heap + buffers < reusableBytesMax
  }
}

/** Counts the timers, connections and child processes that keep the thread alive. */
const countResources = (): number =>
  process.getActiveResourcesInfo().filter(type => !/^(Immediate|FSReq|CloseReq)/.test(type)).length
