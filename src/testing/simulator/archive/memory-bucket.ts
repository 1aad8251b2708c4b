// An object store in memory, on the clock of its caller, with the faults of real services.

import type { Clock } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import { deletionForbidden, type ObjectStore } from '../../../features/archive/index.ts'
import { pause } from '../../../time/waiting.ts'

export interface BucketCall {
  readonly node: string
  readonly operation: 'list' | 'create' | 'read' | 'remove'
  /** The object, or the prefix of a listing. */
  readonly name: string
}

export interface MemoryBucket {
  readonly location: string
  readonly objects: Map<string, Buffer>
  /** The storage class of each object that cannot be read. */
  readonly cold: Map<string, string>
  calls: BucketCall[]
  /** The number of names that all listings have returned. */
  listedCount: number
  latencyMs: number
  forbidsDeletion: boolean
  /**
   * Runs before each call takes effect, and may throw or delay it. 'hang' leaves the call unanswered until its signal is aborted, as S3 does.
   * 'hang-forever' ignores the signal, as a network file system does.
   */
  fault: ((call: BucketCall) => unknown) | undefined
  names(): string[]
  flipBit(name: string, offset?: number): void
  open(node: string, clock: Clock): ObjectStore
}

export function createMemoryBucket(location: string, objects: Map<string, Buffer> = new Map()): MemoryBucket {
  const bucket: MemoryBucket = {
    location,
    objects,
    cold: new Map(),
    calls: [],
    listedCount: 0,
    latencyMs: 5,
    forbidsDeletion: false,
    fault: undefined,
    names: () => [...objects.keys()].sort(),
    flipBit(name, offset) {
      const bytes = Buffer.from(objects.get(name) ?? '')
      const at = offset ?? bytes.length - 10
      bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at)
      objects.set(name, bytes)
    },
    open(node, clock) {
      async function begin(
        operation: BucketCall['operation'],
        name: string,
        signal: AbortSignal,
      ): Promise<void> {
        const call = { node, operation, name }
        bucket.calls.push(call)
        await pause(clock, bucket.latencyMs)
        const fault = await bucket.fault?.(call)
        if (fault === 'hang-forever') await new Promise(() => {})
        if (fault === 'hang' && !signal.aborted)
          await new Promise(resolve => signal.addEventListener('abort', resolve, { once: true }))
        if (fault === 'hang') throw signal.reason
      }
      return {
        location,
        async list(prefix, signal, { after = '' } = {}) {
          await begin('list', prefix, signal)
          const names = bucket.names().filter(name => name.startsWith(prefix) && name > after)
          bucket.listedCount += names.length
          return names.map(name => {
            const coldClass = bucket.cold.get(name)
            return { name, bytes: objects.get(name)?.length ?? 0, ...(coldClass ? { coldClass } : {}) }
          })
        },
        async create(name, bytes, signal) {
          await begin('create', name, signal)
          if (objects.has(name)) return false
          objects.set(name, Buffer.from(bytes))
          return true
        },
        async read(name, signal, { bytesMax } = {}) {
          await begin('read', name, signal)
          if (bucket.cold.has(name))
            throw new GlynError('UNAVAILABLE', `GetObject ${name}: InvalidObjectState, status 403`)
          return objects.get(name)?.subarray(0, bytesMax) ?? null
        },
        async remove(name, signal) {
          await begin('remove', name, signal)
          if (bucket.forbidsDeletion)
            throw deletionForbidden(`DeleteObject ${name}: AccessDenied, status 403`)
          objects.delete(name)
        },
      }
    },
  }
  return bucket
}
