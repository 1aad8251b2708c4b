// The way in for programs. The mesh and the stores are loaded with the first node, not before: whatever imports the library
// for its definitions alone, above all the thread of each query and handler, has none of them.
import { join, resolve } from 'node:path'
import { controlSocketName } from '../api/control-socket.ts'
import type { GlynNode } from '../api/glyn-node.ts'
import { GlynError } from '../core/errors.ts'
import { silentLog } from '../core/log.ts'
import { clearingRealTimers, pinRealTimers } from '../platform/system-clock.ts'
import { assertNodeVersion } from '../platform/version.ts'
import type { ServedNode } from '../server/serve-node.ts'
import { checkNodeOptions } from './check-node-options.ts'
import type { NodeOptions } from './node-options.ts'

/**
 * Starts a node. Resolves when it belongs to a cluster and takes commands. Throws GlynError: INVALID_ARGUMENT,
 * INSECURE_LISTEN, ALREADY_RUNNING, IDENTITY_MISMATCH, CLUSTER_MISMATCH, MEMBER_REMOVED, INVALID_CONFIGURATION under fake timers, and those of the store.
 */
export async function createNode(options: NodeOptions): Promise<GlynNode> {
  assertNodeVersion()
  checkNodeOptions(options)
  await pinRealTimers()
  const node = await startAndServe(options)
  return { ...node, close: () => clearingRealTimers(node.close) }
}

async function startAndServe(options: NodeOptions): Promise<GlynNode> {
  const { startNode } = await import('./start-node.ts')
  const { control = false, http } = options
  if (control === false && http === undefined) return await startNode(options)

  const { serveNode } = await import('../server/serve-node.ts')
  const { log = silentLog, dataDirectory, onFatal, onLeft } = options
  /** The node has closed itself. */
  const end = (): void => {
    served?.close().catch((error: unknown) => {
      log.warn({ error: String(error) }, 'node: its HTTP server could not be closed')
    })
  }
  const served: ServedNode<GlynNode> | undefined = await serveNode({
    server: {
      log,
      ...(control === false ? {} : { socketPath: socketPathOf(control, dataDirectory) }),
      ...(http === undefined
        ? {}
        : {
            tcp: { host: '127.0.0.1', ...http },
            origins: http.origins ?? [],
            accessLog: http.accessLog === true,
            keepAliveMs: http.keepAliveMs,
          }),
    },
    signal: options.signal,
    create: ({ signal, onProgress, certificateEnds }) =>
      startNode({
        ...options,
        signal,
        certificateEnds,
        onProgress(text) {
          onProgress(text)
          options.onProgress?.(text)
        },
        onFatal(error) {
          end()
          onFatal?.(error)
        },
        onLeft() {
          end()
          onLeft?.()
        },
      }),
  })
  const { node, socketPath, url, close } = served
  return { ...node, control: socketPath, http: url, close }
}

function socketPathOf(control: true | string, dataDirectory: string | null | undefined): string {
  if (control !== true) return resolve(control)
  if (typeof dataDirectory === 'string') return join(resolve(dataDirectory), controlSocketName)
  throw new GlynError(
    'INVALID_ARGUMENT',
    'control is true, and there is no data directory for the socket; allowed here: the path of a socket',
  )
}
