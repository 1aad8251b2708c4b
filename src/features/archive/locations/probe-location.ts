// Tests what a location supports before the first write. The probe has a fixed name, so a location that forbids deletion keeps only one.
import { GlynError } from '../../../core/errors.ts'
import { pause } from '../../../time/waiting.ts'
import type { WriterContext } from '../writer/writer-context.ts'
import { isDeletionForbidden, isThrottled } from './object-store.ts'

/** Cloudflare R2 allows one write per second to a name, and the probe needs three. */
const throttledPauseMs = 1100
const attemptsMax = 4

export interface Capabilities {
  /** Without deletion, merging objects would only add copies. */
  readonly canDelete: boolean
}

/** Throws INVALID_ARGUMENT if the location overwrites objects, because two writers could then destroy each other's increments. */
export async function probeLocation(context: WriterContext): Promise<Capabilities> {
  const { store, clock, closed } = context
  const name = `${context.settings().clusterId}/check/probe`

  /** The writer's next round would be throttled in the same way, so the probe itself must wait. */
  async function paced<Result>(write: () => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await write()
      } catch (error) {
        if (!isThrottled(error) || attempt === attemptsMax) throw error
        await pause(clock, throttledPauseMs, closed)
        closed.throwIfAborted()
      }
    }
  }
  const create = (text: string): Promise<boolean> =>
    paced(() => store.create(name, Buffer.from(text), closed))

  async function refusesOverwrite(): Promise<boolean> {
    await create('1')
    const before = await store.read(name, closed)
    const isCreatedAgain = await create(before?.toString() === '1' ? '2' : '1')
    const after = await store.read(name, closed)
    return !isCreatedAgain && before !== null && after?.equals(before) === true
  }

  // Another node may have deleted the probe during the first attempt.
  const isSafe = (await refusesOverwrite()) || (await refusesOverwrite())
  const canDelete = await paced(() => removeIfAllowed(context, name))
  if (isSafe) return { canDelete }
  throw new GlynError(
    'INVALID_ARGUMENT',
    'the location lets an object be created twice, so two nodes could overwrite each other. Use a folder on a disk or NFS, or an S3 service that supports If-None-Match',
  )
}

/** Returns false if the location forbids deleting the object. */
export async function removeIfAllowed({ store, closed }: WriterContext, name: string): Promise<boolean> {
  try {
    await store.remove(name, closed)
    return true
  } catch (error) {
    if (!isDeletionForbidden(error)) throw error
    return false
  }
}
