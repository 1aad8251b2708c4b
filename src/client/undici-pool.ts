// Reused connections through undici, which needs less CPU time per request than `node:http`.
import { buildConnector, Pool } from 'undici'
import { reachSocket } from '../api/http/control-socket.ts'
import { connectMsMax, type OpenPool } from './http-calls.ts'

/** The maximum number of concurrent calls per pool. Further calls queue. */
const connectionsMax = 64

export const openUndiciPool: OpenPool = (origin, { socketPath, tls }) =>
  new Pool(origin, {
    connections: connectionsMax,
    pipelining: 1,
    connect: socketPath === undefined ? { timeout: connectMsMax, ...tls } : connectTo(socketPath),
    headersTimeout: 0,
    bodyTimeout: 0,
  })

/** Resolves the socket for each connection, because on some systems it changes when the node restarts. */
const connectTo =
  (socketPath: string): buildConnector.connector =>
  (options, callback) => {
    const connect = async (): Promise<void> => {
      const { path, release } = await reachSocket(socketPath)
      buildConnector({ timeout: connectMsMax, socketPath: path })(options, (...answer) => {
        void release().catch(() => {})
        callback(...answer)
      })
    }
    connect().catch((error: Error) => callback(error, null))
  }
