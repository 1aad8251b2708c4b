// A thread that watches the balances of accounts, so that the watchers do not delay the thread that times the commands.
import { once } from 'node:events'
import { parentPort, Worker, workerData } from 'node:worker_threads'
import { createControlClient } from '../src/client/control-client.ts'
import { accountId } from './settings.ts'

export interface Watching {
  readonly socketPath: string
  readonly count: number
}

export interface Watchers {
  /** Resolves with the wall time at which each answer arrived, by `<account> <balance>`. */
  stop(): Promise<ReadonlyMap<string, number>>
}

/** Resolves when every watcher has its first answer. */
export async function startWatchers(watching: Watching): Promise<Watchers> {
  const worker = new Worker(new URL(import.meta.url), { workerData: watching })
  await once(worker, 'message')
  return {
    async stop() {
      worker.postMessage('stop')
      const [arrivedAt] = await once(worker, 'message')
      await worker.terminate()
      return arrivedAt
    },
  }
}

if (parentPort !== null) {
  const port = parentPort
  const { socketPath, count } = workerData as Watching
  const client = createControlClient({ socketPath })
  const arrivedAt = new Map<string, number>()
  const follow = async (id: string, onAnswer: () => void): Promise<void> => {
    for await (const { answer, isChanged } of client.watch('balance', 'get', { id }, { after: 'now' })) {
      const { amount } = answer as { readonly amount: number }
      if (isChanged) arrivedAt.set(`${id} ${amount}`, performance.timeOrigin + performance.now())
      onAnswer()
    }
  }
  await Promise.all(
    Array.from(
      { length: count },
      (_, number) => new Promise<void>(resolve => void follow(accountId(number), resolve)),
    ),
  )
  port.postMessage('watching')
  port.once('message', () => port.postMessage(arrivedAt))
}
