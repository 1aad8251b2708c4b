// A thread that reads event streams from a node, so that the readers do not delay the thread that times the commands.
import { get, type IncomingMessage } from 'node:http'
import { parentPort, Worker, workerData } from 'node:worker_threads'

export interface StreamReading {
  readonly socketPath: string
  /** The query string of `GET /v1/events`. */
  readonly range: string
  readonly streams: number
}

export interface StreamReader {
  /** Resolves with the fewest events that any counted stream received, and the elapsed seconds. */
  stop(): Promise<{ readonly events: number; readonly seconds: number }>
}

/** Events are counted in this many streams. The other streams discard their data. */
const counted = 10
/** The end of a message. */
const boundary = Buffer.from('}\n\n')

/** Resolves when all streams are open. A stream that ends is reopened. */
export async function readStreams(reading: StreamReading): Promise<StreamReader> {
  const worker = new Worker(new URL(import.meta.url), { workerData: reading })
  const next = (): Promise<{ events: number; seconds: number }> =>
    new Promise((resolve, reject) => worker.once('message', resolve).once('error', reject))
  await next()
  return {
    async stop() {
      worker.postMessage('stop')
      const read = await next()
      await worker.terminate()
      return read
    },
  }
}

if (parentPort !== null) {
  const port = parentPort
  const { socketPath, range, streams } = workerData as StreamReading
  const counts = Array.from({ length: Math.min(streams, counted) }, () => 0)
  const open = async (number: number): Promise<void> => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get({ socketPath, path: `/v1/events?${range}`, agent: false }, resolve).on('error', reject)
    })
    response.on('end', () => void open(number))
    if (number >= counted) return void response.resume()
    let rest = Buffer.alloc(0) // a boundary may come in two pieces
    response.on('data', (chunk: Buffer) => {
      const bytes = Buffer.concat([rest, chunk])
      for (let at = bytes.indexOf(boundary); at !== -1; at = bytes.indexOf(boundary, at + boundary.length))
        counts[number] = (counts[number] ?? 0) + 1
      rest = bytes.subarray(1 - boundary.length)
    })
  }
  await Promise.all(Array.from({ length: streams }, (_, number) => open(number)))
  const beganMs = performance.now()
  const read = () => ({ events: Math.min(...counts), seconds: (performance.now() - beganMs) / 1000 })
  port.postMessage(read())
  port.once('message', () => port.postMessage(read()))
}
