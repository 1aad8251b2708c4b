// An object store as a network service that fails. A request takes effect even if its sender has died, and a response can get lost.

import type { Clock } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import type { ObjectStore } from '../../../features/archive/index.ts'
import { pause } from '../../../time/waiting.ts'
import type { Dice } from '../world/seeded-random.ts'
import { createMemoryBucket } from './memory-bucket.ts'

export interface BucketHealth {
  /** The maximum delay of a request, and of a response. */
  readonly delayMsMax: number
  /** The share of calls that fail without effect, 0 to 1. */
  readonly refused: number
  /** The share of calls that take effect and then fail, 0 to 1. */
  readonly lostResponses: number
}

export const healthyBucket: BucketHealth = { delayMsMax: 10, refused: 0, lostResponses: 0 }

export type Damage = 'lost' | 'cut short' | 'altered'

export interface FaultyBucket {
  readonly location: string
  readonly objects: ReadonlyMap<string, Buffer>
  /** The content that damaged and lost objects had before, by name. */
  readonly originals: ReadonlyMap<string, Buffer>
  health: BucketHealth
  /** The next call gets no response until its caller gives up or `resetConnections` is called. */
  hangNextCall(): void
  /** The number of calls that hang now. */
  hungCalls(): number
  resetConnections(): void
  damage(name: string, how: Damage): void
  /** Whether a damaged object is still there that has its original size. */
  hasAlteredObject(): boolean
  /** The objects as they would be if none had been damaged or lost. */
  undamaged(): Map<string, Buffer>
  /** `clock` is that of the calling process, so a dead or paused process gets no response. */
  open(node: string, clock: Clock): ObjectStore
}

export function createFaultyBucket(init: {
  readonly location: string
  /** The clock of the service. */
  readonly clock: Clock
  readonly dice: Dice
}): FaultyBucket {
  const { location, dice } = init
  const memory = createMemoryBucket(location)
  memory.latencyMs = 0
  const originals = new Map<string, Buffer>()
  /** The content of each object after its damage, or undefined if the object is lost. */
  const remains = new Map<string, Buffer | undefined>()
  const hung = new Set<() => void>()
  let hangsNext = false

  const failure = (why: string): GlynError => new GlynError('UNAVAILABLE', `${location}: ${why}`)
  const delayMs = (): number => dice.between(1, bucket.health.delayMsMax)

  const hang = (signal: AbortSignal): Promise<never> =>
    new Promise((_, reject) => {
      const end = (): void => {
        hung.delete(end)
        signal.removeEventListener('abort', end)
        reject(signal.aborted ? signal.reason : failure('the connection was reset'))
      }
      hung.add(end)
      signal.addEventListener('abort', end)
    })

  async function serve<Result>(signal: AbortSignal, action: () => Promise<Result>): Promise<Result> {
    if (hangsNext) {
      hangsNext = false
      return await hang(signal)
    }
    await pause(init.clock, delayMs())
    if (dice.chance(bucket.health.refused)) throw failure('service unavailable, status 503')
    const result = await action()
    if (dice.chance(bucket.health.lostResponses)) throw failure('the connection was reset')
    return result
  }

  const bucket: FaultyBucket = {
    location,
    objects: memory.objects,
    originals,
    health: healthyBucket,
    hangNextCall() {
      hangsNext = true
    },
    hungCalls: () => hung.size,
    resetConnections() {
      hangsNext = false
      for (const end of [...hung]) end()
    },
    damage(name, how) {
      const bytes = memory.objects.get(name)
      if (bytes === undefined || originals.has(name)) return
      originals.set(name, bytes)
      if (how === 'lost') memory.objects.delete(name)
      else if (how === 'cut short') memory.objects.set(name, bytes.subarray(0, bytes.length - 20))
      else memory.flipBit(name)
      remains.set(name, memory.objects.get(name))
    },
    hasAlteredObject: () =>
      [...originals].some(([name, bytes]) => memory.objects.get(name)?.length === bytes.length),
    undamaged() {
      const objects = new Map(memory.objects)
      // A writer may have used the name of a lost object again.
      for (const [name, bytes] of originals)
        if (objects.get(name) === remains.get(name)) objects.set(name, bytes)
      return objects
    },
    open(node, clock) {
      const store = memory.open(node, init.clock)
      async function call<Result>(signal: AbortSignal, action: () => Promise<Result>): Promise<Result> {
        signal.throwIfAborted()
        try {
          return await serve(signal, action)
        } finally {
          await pause(clock, delayMs())
        }
      }
      return {
        location,
        list: (prefix, signal, options) => call(signal, () => store.list(prefix, signal, options)),
        create: (name, bytes, signal) => call(signal, () => store.create(name, bytes, signal)),
        read: (name, signal, options) => call(signal, () => store.read(name, signal, options)),
        remove: (name, signal) => call(signal, () => store.remove(name, signal)),
      }
    },
  }
  return bucket
}
