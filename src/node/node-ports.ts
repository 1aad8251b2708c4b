// What a node takes from its environment. Production uses the system ports; tests pass others to run the same node on virtual time.

import { randomUUIDv7 } from 'node:crypto'
import type { AggregateBinding } from '../aggregates/aggregate-code.ts'
import { createCommandId } from '../api/commands/command-id.ts'
import type { Clock, Random } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import { type ObjectStore, openObjectStore } from '../features/archive/index.ts'
import type { KeyDatabase } from '../features/erasure/index.ts'
import type { NodeQueries } from '../features/queries/index.ts'
import type { NamedRoute } from '../features/routes/index.ts'
import { watchMachine } from '../machine/watch-machine.ts'
import { parseContactAddress } from '../mesh/listen-address.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { CompleteNodeOptions } from '../options/node-defaults.ts'
import { type DataDirectory, openDataDirectory } from '../platform/data-directory.ts'
import { waitForDiskSpace } from '../platform/disk-reserve.ts'
import { systemClock } from '../platform/system-clock.ts'
import { type StartThread, startThread } from '../plugin/start-thread.ts'
import type { ConnectReadModel } from '../readers/query/thread/read-model/read-model.ts'
import { type CreateSubjectKey, createSubjectKey } from '../store/event-cipher.ts'
import type { PackingOptions } from '../store/sqlite/blocks/packer.ts'
import { startWatchdog } from '../threads/watchdog.ts'
import type { MeshRequest } from './mesh-request.ts'
import type { NodeParts, NodePartsInit } from './node-parts.ts'

export interface DirectoryRequest {
  /** Null keeps everything in memory. */
  readonly path: string | null
  readonly log: Log
  readonly signal: AbortSignal
  readonly onProgress: ((text: string) => void) | undefined
  /** Called when another process has taken over the directory. */
  readonly onTaken: (error: Error) => void
  /** True if a database holds the log. */
  readonly isCache: boolean
  /** True if the directory must get a new peer id, and keep everything else. */
  readonly renewsIdentity: boolean
  /** Undefined turns compression off. */
  readonly packing: PackingOptions | undefined
}

export interface NodeInternals {
  readonly parts: NodeParts
  readonly queries: NodeQueries
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
}

export interface NodePorts {
  readonly clock: Clock
  /** Used for jitter and election timeouts, never for secrets. */
  readonly random: Random
  /** Returns a UUID of version 7. */
  createClusterId(): string
  /** Returns a UUID of version 7, for a command or a message whose sender gave no id. */
  readonly createCommandId: () => string
  /** Fixes the secret that unique values are hashed with. By default it comes from `node:crypto`. */
  readonly claimSecret?: string
  /** Generates an encryption key. Nonces always come from `node:crypto`. */
  readonly createSubjectKey: CreateSubjectKey
  /** Throws IDENTITY_MISMATCH if a copy of this node runs at a bootstrap address. It changes no file. */
  refuseDuplicate?(options: CompleteNodeOptions, signal: AbortSignal): Promise<void>
  openDirectory(request: DirectoryRequest): Promise<DataDirectory>
  /** Returns the address in the form that the mesh dials. Throws INVALID_CONFIGURATION. */
  parseContactAddress(text: string): string
  /** Resolves with a mesh that is listening. */
  startMesh(request: MeshRequest): Promise<Mesh>
  /** Opens the archive or the key location. Throws INVALID_ARGUMENT. */
  openObjectStore(location: string): Promise<ObjectStore>
  /** Opens the database that `keysStore` names. By default it is in PostgreSQL. */
  readonly openKeyDatabase?: (url: string) => Promise<KeyDatabase>
  /** Starts the thread of a query file or a handler file. The threads of the store belong to the directory. */
  readonly startThread: StartThread
  /** Starts what stops endless loops in application code. Without it, as on virtual time, that code has no time limit. */
  readonly startWatchdog?: typeof startWatchdog
  /** Measures the shortages of the machine. A node on virtual time has none. */
  readonly watchMachine?: typeof watchMachine
  /** Opens the read models of queries that are given in code. By default they are files in the data directory. */
  readonly readModels?: {
    readonly directory: string
    readonly connect: ConnectReadModel
    readonly remove?: (path: string) => void
  }
  /** The routes of a test cluster, which run on the main thread in place of the files. */
  readonly routes?: readonly NamedRoute[]
  /** Wraps the listener of a Raft group. The simulator uses it to see a commit before the node acts on it. */
  readonly watchGroup?: NonNullable<NodePartsInit['watch']>
  /** Called when the parts of the node exist, before any of them starts. */
  onAssembled?(parts: NodeParts): void
  /** Called when the node initiates its own shutdown. The options `onFatal` and `onLeft` are called only after it has closed. */
  onClosing?(error: Error, cause: 'failed' | 'removed'): void
  /** Called once the node has started. A test cluster uses it to see when the node is idle. */
  onStarted?(internals: NodeInternals): void
}

export const systemPorts: NodePorts = {
  clock: systemClock,
  random: Math.random,
  createClusterId: () => randomUUIDv7(),
  createCommandId,
  createSubjectKey,
  async refuseDuplicate(options, signal) {
    if (options.bootstrap.length === 0 || options.dataDirectory === null) return
    await (await import('./duplicate-node.ts')).refuseDuplicate(options, { clock: systemClock, signal })
  },
  async openDirectory({ path, log, signal, onProgress, onTaken, isCache, renewsIdentity, packing }) {
    await waitForDiskSpace(path, { clock: systemClock, log, signal, onProgress })
    const opening = openDataDirectory(path, log, {
      onTaken,
      isCache,
      renewsIdentity,
      ...(packing === undefined ? {} : { packing }),
    })
    // libp2p loads while the writer thread starts. If loading fails, `startMesh` throws the error.
    await Promise.allSettled([opening, import('./start-mesh.ts')])
    return await opening
  },
  parseContactAddress,
  startMesh: async request => await (await import('./start-mesh.ts')).startMesh(request),
  openObjectStore,
  startThread,
  startWatchdog,
  watchMachine,
}
