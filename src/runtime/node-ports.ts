// What a node takes from its environment. Production uses the system ports; tests pass others to run the same node on virtual time.
import { v7 as uuidv7 } from 'uuid'
import type { ObjectStore } from '../backup/archive/object-store.ts'
import { openObjectStore } from '../backup/archive/open-object-store.ts'
import type { Clock, Random } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import { parseContactAddress } from '../mesh/listen-address.ts'
import type { Mesh } from '../mesh/mesh.ts'
import { type DataDirectory, openDataDirectory } from '../platform/data-directory.ts'
import { waitForRoom } from '../platform/disk-reserve.ts'
import { systemClock } from '../platform/system-clock.ts'
import { type CreateSubjectKey, createSubjectKey } from '../store/event-cipher.ts'
import type { PackingOptions } from '../store/sqlite/packer.ts'
import type { CompleteNodeOptions } from './node-options.ts'

export interface DirectoryRequest {
  /** Null keeps everything in memory. */
  readonly path: string | null
  readonly log: Log
  readonly signal: AbortSignal
  readonly onProgress: ((text: string) => void) | undefined
  /** Called when another process has taken over the directory. */
  readonly onTaken: (error: Error) => void
  /** Undefined turns compression off. */
  readonly packing: PackingOptions | undefined
}

export interface MeshRequest {
  readonly options: CompleteNodeOptions
  readonly directory: DataDirectory
  readonly clock: Clock
}

export interface NodePorts {
  readonly clock: Clock
  /** Used for jitter and election timeouts, never for secrets. */
  readonly random: Random
  /** Returns a UUID of version 7. */
  createClusterId(): string
  /** Generates an encryption key. Nonces always come from `node:crypto`. */
  readonly createSubjectKey: CreateSubjectKey
  openDirectory(request: DirectoryRequest): Promise<DataDirectory>
  /** Returns the address in the form that the mesh dials. Throws INVALID_CONFIGURATION. */
  parseContactAddress(text: string): string
  /** Resolves with a mesh that is listening. */
  startMesh(request: MeshRequest): Promise<Mesh>
  /** Opens the archive or the key location. Throws INVALID_ARGUMENT. */
  openObjectStore(location: string): Promise<ObjectStore>
}

export const systemPorts: NodePorts = {
  clock: systemClock,
  random: Math.random,
  createClusterId: () => uuidv7(),
  createSubjectKey,
  async openDirectory({ path, log, signal, onProgress, onTaken, packing }) {
    await waitForRoom(path, { clock: systemClock, log, signal, onProgress })
    const opening = openDataDirectory(path, log, { onTaken, ...(packing === undefined ? {} : { packing }) })
    // libp2p loads while the writer thread starts. If loading fails, `startMesh` throws the error.
    await Promise.allSettled([opening, import('./start-mesh.ts')])
    return await opening
  },
  parseContactAddress,
  startMesh: async request => await (await import('./start-mesh.ts')).startMesh(request),
  openObjectStore,
}
