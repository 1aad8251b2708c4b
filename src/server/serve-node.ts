// A node and the server in front of it, as `start` and the library run them: callers are answered from the start, also while the
// node joins, and until its last call is done.
import { dirname } from 'node:path'
import type { NodeApi } from '../api/node-api.ts'
import { makeDirectory } from '../platform/make-directory.ts'
import type { ControlServer, ControlServerOptions } from './control-server.ts'

export interface ServedNode<Node> {
  readonly node: Node
  /** The path of the control socket. */
  readonly socketPath: string | null
  /** `http://host:port`, or null without TCP. */
  readonly url: string | null
  /** New calls are refused at once; the node hands over what it leads, and answers the calls under way before it closes. Idempotent. */
  close(): Promise<void>
}

/** Starts the node with `create`, which listens to `signal`. When one of the two cannot start, the other is closed. */
export async function serveNode<Node extends NodeApi>(init: {
  readonly server: Omit<ControlServerOptions, 'node'>
  readonly signal: AbortSignal | undefined
  readonly create: (hooks: {
    readonly signal: AbortSignal
    readonly onProgress: (text: string) => void
    /** Of this server, for the status of the node. */
    readonly certificateEnds: () => Date | null
  }) => Promise<Node>
}): Promise<ServedNode<Node>> {
  const { server: options, signal, create } = init
  const failed = new AbortController()
  let opening: Promise<ControlServer> | null = null
  let opened: ControlServer | null = null
  /** Called once the data folder is ours: the socket of another process stays untouched. */
  const open = (): Promise<ControlServer> => {
    opening ??= openServer(options)
    return opening
  }
  let node: Node | null = null
  const close = async (): Promise<void> => {
    // One that could not listen has told so.
    const server = await opening?.catch(() => null)
    server?.refuseCalls()
    await node?.close()
    await server?.close()
  }
  try {
    node = await create({
      signal: AbortSignal.any([failed.signal, ...(signal === undefined ? [] : [signal])]),
      onProgress: text =>
        void open().then(
          ({ progress }) => progress(text),
          error => failed.abort(error),
        ),
      certificateEnds: () => opened?.certificateEnds() ?? null,
    })
    const server = await open()
    opened = server
    server.attach(node)
    let closing: Promise<void> | null = null
    return {
      node,
      socketPath: server.socketPath,
      url: server.url,
      close() {
        closing ??= close()
        return closing
      },
    }
  } catch (error) {
    await close()
    throw error
  }
}

async function openServer(options: Omit<ControlServerOptions, 'node'>): Promise<ControlServer> {
  // A node in memory has made no folder.
  if (options.socketPath !== undefined)
    makeDirectory(dirname(options.socketPath), { what: 'the folder of the control socket', mode: 0o700 })
  // The node has loaded it meanwhile, at a moment when it had to wait anyway.
  const { createControlServer } = await import('./control-server.ts')
  return await createControlServer(options)
}
