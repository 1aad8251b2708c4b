// The phases of a simulation with an archive: a hung call before the faults, and the operator's checks after them. Each has a deadline.
import type { Clock } from '../../../core/clock.ts'
import { isGlynError } from '../../../core/errors.ts'
import { pause } from '../../../time/waiting.ts'
import { convergenceMsMax, type Phases } from '../phases/phases.ts'
import type { Trace } from '../trace.ts'
import type { Fleet } from '../world/fleet.ts'
import type { ArchivePlan } from './archive-plan.ts'
import type { FaultyBucket } from './faulty-bucket.ts'
import type { ForgetWatch } from './forget-watch.ts'
import {
  findAvoidableExposure,
  type OffloadWatchInit,
  offloadedPartitions,
  readOffloaded,
} from './offload-watch.ts'
import type { RestoreWatch } from './restore-watch.ts'

/** A node gives up a call to the key location after a minute. */
const keyCallMsMax = 70_000
const retryMs = 500
const callTimeoutMs = 10_000

export interface ArchivePhasesInit {
  readonly archivePlan: ArchivePlan
  readonly archiveEveryMs: number
  readonly clock: Clock
  readonly trace: Trace
  readonly fleet: () => Fleet
  readonly keys: FaultyBucket
  readonly restores: RestoreWatch
  readonly forgets: ForgetWatch
  readonly offloading: OffloadWatchInit
  readonly violated: (text: string) => void
  readonly converge: Phases['converge']
  /** Finds misplaced replicas, and anything that `status` reports wrongly. */
  readonly findUnhealthy: NonNullable<Parameters<Phases['converge']>[3]>
}

/** Runs until `findPending` returns null. Returns at once after a violation. */
const until = (
  { converge }: ArchivePhasesInit,
  withinMs: number,
  what: string,
  findPending: () => string | null,
): Promise<void> => converge(withinMs, what, findPending, () => null)

/** Repeats an attempt until it returns null. Its text, or its GlynError, says what is missing. */
async function retryUntilDone(
  init: ArchivePhasesInit,
  { what, withinMs = convergenceMsMax }: { readonly what: string; readonly withinMs?: number },
  attempt: () => Promise<string | null>,
): Promise<void> {
  const { clock, violated } = init
  let missing: string | null = 'the first attempt has not returned'
  async function retry(): Promise<void> {
    for (await pause(clock, 1); ; await pause(clock, retryMs)) {
      missing = await attempt().catch((error: unknown) => {
        if (isGlynError(error)) return error.message
        throw error
      })
      if (missing === null) return
    }
  }
  retry().catch((error: unknown) => violated(`${what}: ${String(error)}`))
  await until(init, withinMs, what, () => missing)
}

/** Lets the clients work without faults. */
export function letClientsWork(init: ArchivePhasesInit, durationMs: number): Promise<void> {
  const endMs = init.clock.now() + durationMs
  return until(init, convergenceMsMax, 'clients work', () =>
    init.clock.now() < endMs ? 'it is too early' : null,
  )
}

/** One call to the key location gets no response while clients work. Events must still be archived, and the key copy must recover. */
export async function hangKeyCall(init: ArchivePhasesInit): Promise<void> {
  const { archivePlan, archiveEveryMs, keys, restores, trace } = init
  if (archivePlan.keyHang === 'none') return
  trace.record(`${keys.location} does not answer its next call`)
  keys.hangNextCall()
  await until(init, convergenceMsMax, 'a node calls the key location', () =>
    keys.hungCalls() > 0 ? null : 'none has',
  )
  await letClientsWork(init, 2 * archiveEveryMs)
  const positions = restores.acknowledged()
  const archiving = {
    what: 'events are archived while a call to the key location hangs',
    withinMs: 5 * archiveEveryMs,
  }
  await retryUntilDone(init, archiving, () => restores.findLoss({ positions, withKeys: false }))
  if (archivePlan.keyHang === 'short') return keys.resetConnections()
  await until(init, keyCallMsMax, 'the node gives up a call to the key location', () =>
    keys.hungCalls() === 0 ? null : 'it still waits for the response',
  )
  const recovery = { what: 'the key copy recovers from a call that hung', withinMs: 10 * archiveEveryMs }
  await retryUntilDone(init, recovery, () => restores.findLoss({ positions, withKeys: true }))
}

export async function finishArchive(init: ArchivePhasesInit): Promise<void> {
  const { archivePlan, offloading, restores, violated } = init
  await repairAndSync(init)
  await readAllOffloaded(init)
  if (archivePlan.ending === 'one-replica') await lowerReplicas(init)
  if (archivePlan.ending === 'keeper-leaves') await removeKeepers(init)
  await init.converge(
    convergenceMsMax,
    'the cluster is healthy after the work of the operator',
    () => null,
    init.findUnhealthy,
  )
  const exposure = findAvoidableExposure(offloading)
  if (exposure !== null) violated(exposure)
  if (archivePlan.ending !== 'none') await readAllOffloaded(init)
  await until(init, convergenceMsMax, 'the restores end', () =>
    restores.pending() === 0 ? null : 'one is running',
  )
  init.forgets.check()
}

/** After `archive repair` and `archive sync`, the objects themselves must restore everything, whatever was damaged before. */
async function repairAndSync(init: ArchivePhasesInit): Promise<void> {
  const { fleet, keys, restores, violated } = init
  const positions = restores.acknowledged()
  await retryUntilDone(init, { what: 'the archive is repaired and complete' }, async () => {
    const [node] = fleet().ready()
    if (node === undefined) return 'no node runs'
    const options = { timeoutMs: callTimeoutMs }
    const repair = await node.call(({ api }) => api.archive.repair(options))
    if (!repair.isDone) return 'the repair is still running'
    await node.call(({ api }) => api.archive.sync(options))
    const loss = await restores.findLoss({ positions, withKeys: true })
    // A listing does not show an altered key object. The writer has to find it when it reads the objects back, once a minute.
    if (loss !== null && !keys.hasAlteredObject())
      violated(`archive repair and archive sync have succeeded, but ${loss}`)
    return loss
  })
}

function readAllOffloaded(init: ArchivePhasesInit): Promise<void> {
  const { offloading } = init
  return retryUntilDone(init, { what: 'every node reads the events that it has offloaded' }, async () => {
    for (const node of offloading.nodes())
      for (const partition of offloadedPartitions(offloading, node)) {
        const throughIndex = offloading.diskOf(node).offloadedThrough(partition)
        await node.call(running => readOffloaded(running, partition, throughIndex))
      }
    return null
  })
}

function lowerReplicas(init: ArchivePhasesInit): Promise<void> {
  init.trace.record('the operator lowers replicas to 1')
  return retryUntilDone(init, { what: 'replicas is lowered to 1' }, async () => {
    const nodes = init.fleet().ready()
    if (nodes.every(({ parts }) => parts?.state().settings?.replicas === 1)) return null
    await nodes[0]?.call(({ api }) => api.changeSettings({ replicas: 1 }))
    return 'not every member knows it'
  })
}

async function removeKeepers(init: ArchivePhasesInit): Promise<void> {
  const { nodes, offloads } = init.offloading
  if (!nodes().some(offloads)) return
  for (const keeper of nodes().filter(node => node.role === 'full' && !offloads(node))) {
    init.trace.record(`the operator removes ${keeper.peerId}, which keeps all events`)
    await retryUntilDone(init, { what: `${keeper.peerId} leaves` }, async () => {
      if (!keeper.isGone) await keeper.call(({ api }) => api.leave())
      return keeper.isGone ? null : 'it is still a member'
    })
  }
}
