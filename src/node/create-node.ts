// The entry point of the library. The mesh and the stores are loaded lazily with the first node, so that code that only
// imports definitions, such as query and handler threads, does not load them.

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { readingOwnWrites } from '../api/commands/reading-own-writes.ts'
import type { GlynNode } from '../api/glyn-node.ts'
import { controlSocketName } from '../api/http/control-socket.ts'
import { checkingArguments } from '../api/input/call-fields.ts'
import { GlynError } from '../core/errors.ts'
import { faultOf } from '../core/failures/faults.ts'
import { silentLog } from '../core/log.ts'
import { checkNodeOptions, checkNodeValues } from '../options/check-node-options.ts'
import type { StartOptions } from '../options/node-defaults.ts'
import type { NodeOptions } from '../options/node-options.ts'
import { webListenerOf } from '../options/web-listener-of.ts'
import { clearingRealTimers, pinRealTimers } from '../platform/system-clock.ts'
import { assertNodeVersion } from '../platform/version.ts'
import type { ServedNode } from '../server/serve-node.ts'

/**
 * Starts a node. Resolves when the node belongs to a cluster and accepts commands. Throws GlynError: INVALID_ARGUMENT,
 * INSECURE_LISTEN, ALREADY_RUNNING, IDENTITY_MISMATCH, CLUSTER_MISMATCH, MEMBER_REMOVED, INVALID_CONFIGURATION (glyn.yaml, a
 * refusal to form a cluster, fake timers), STORE_OUTDATED, and the store's errors.
 */
export async function createNode(options: NodeOptions): Promise<GlynNode> {
  assertNodeVersion()
  checkNodeOptions(options)
  // The node's HTTP server calls the node itself, because plain HTTP has no session.
  return checkingArguments(readingOwnWrites(await startChecked(await withFileSettings(options))))
}

async function withFileSettings(options: NodeOptions): Promise<NodeOptions> {
  const directory = options.configDirectory
  if (typeof directory !== 'string' || !existsSync(join(directory, 'glyn.yaml'))) return options
  const complete = (await import('../options/with-glyn-yaml.ts')).withGlynYaml(options, directory)
  checkNodeValues(complete)
  return complete
}

/** Starts the node of `glyn-node start`. Only the HTTP server calls it, and the server validates its own requests. */
export async function createNodeForCli(options: StartOptions): Promise<GlynNode> {
  assertNodeVersion()
  checkNodeValues(options)
  // `start` has its own servers. The node still needs `web`, to load the routes.
  return await startChecked({ ...options, logsToStderr: true }, startAlone)
}

async function startChecked(options: StartOptions, start = startAndServe): Promise<GlynNode> {
  if ('pnp' in process.versions)
    throw new GlynError(
      'INVALID_CONFIGURATION',
      "a node cannot start its threads under yarn's Plug'n'Play. Add `nodeLinker: node-modules` to .yarnrc.yml, and run yarn install",
    )
  await pinRealTimers()
  const failures: Error[] = []
  const node = await start({ ...options, onFinalCopyFailed: error => void failures.push(error) })
  return {
    ...node,
    async close() {
      await clearingRealTimers(node.close)
      if (failures.length > 0) throw failures.pop()
    },
  }
}

const startAlone: typeof startAndServe = async options => (await import('./start-node.ts')).startNode(options)

async function startAndServe(options: StartOptions): Promise<GlynNode> {
  const { startNode } = await import('./start-node.ts')
  const { control = false, http } = options
  if (control === false && http === undefined && options.web === undefined) return await startNode(options)

  const hasUsers = (options.users ?? false) !== false
  // A generated token, as in `start`, would only turn the calls of the program's own clients into failures.
  if (http !== undefined && http.token === undefined && !hasUsers && http.tls?.clientCa === undefined)
    throw new GlynError(
      'INSECURE_LISTEN',
      'http has no token, so every account on this machine would have full access. Set http.token to a secret, such as randomUUID(), and give it to the clients',
    )

  const { serveNode } = await import('../server/serve-node.ts')
  const { log = silentLog, dataDirectory, onFatal, onLeft } = options
  /** Closes the server after the node has closed itself. */
  const closeServer = (): void => {
    served?.close().catch((error: unknown) => {
      log.warn({ error: String(error), fault: faultOf(error) }, 'node: its HTTP server could not be closed')
    })
  }
  const served: ServedNode<GlynNode> | undefined = await serveNode({
    server: {
      log,
      web: webListenerOf(options),
      users: hasUsers ? 'production' : undefined,
      ...(control === false ? {} : { socketPath: socketPathOf(control, dataDirectory) }),
      ...(http === undefined
        ? {}
        : {
            tcp: { host: '127.0.0.1', ...http },
            origins: http.origins ?? [],
            ticketOrigins: http.ticketOrigins ?? [],
            accessLog: http.accessLog === true,
            keepAliveMs: http.keepAliveMs,
          }),
    },
    signal: options.signal,
    stopDelayMs: options.stopDelayMs,
    create: ({ signal, onProgress, ...ofServer }) =>
      startNode({
        ...options,
        signal,
        ...ofServer,
        onProgress(text) {
          onProgress(text)
          options.onProgress?.(text)
        },
        onFatal(error) {
          closeServer()
          onFatal?.(error)
        },
        onLeft() {
          closeServer()
          onLeft?.()
        },
      }),
  })
  const { node, socketPath, url, web, close } = served
  return { ...node, control: socketPath, http: url, ...(web !== undefined && { web }), close }
}

function socketPathOf(control: true | string, dataDirectory: string | null | undefined): string {
  if (control !== true) return resolve(control)
  if (typeof dataDirectory === 'string') return join(resolve(dataDirectory), controlSocketName)
  throw new GlynError(
    'INVALID_ARGUMENT',
    'control is true, but there is no data directory for the socket; set control to the path of a socket',
  )
}
