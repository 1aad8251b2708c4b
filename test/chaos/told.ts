// Whether the others say that a node is lost to them, and after how long: each promise has its time.
import { setTimeout as sleep } from 'node:timers/promises'
import { healthChecks } from '../../src/diagnosis/health-checks.ts'
import type { ChaosNode } from './chaos-node.ts'

/** A node that is gone, or cut off, is missed; one that is frozen does not answer. Without it there may be no majority. */
const promises = ['members', 'commands', 'answers']
export const toldMsMax = Math.max(
  ...healthChecks
    .filter(({ name }) => promises.includes(name))
    .map(({ reportedWithinMs: toldWithinMs }) => toldWithinMs),
)
/** Busy machines are no finding. */
const graceMs = 5000
const lookMs = 250

export interface Told {
  /** After how long the last of them said so; null when one did not before the fault ended. */
  readonly afterMs: number | null
  /** Who says nothing, although the time of the promise is over. */
  readonly silent: readonly string[]
}

/** Asks until all say so, or the signal says that the fault is over. */
export async function whenTold(
  lost: ChaosNode,
  { others, over }: { readonly others: readonly ChaosNode[]; readonly over: AbortSignal },
): Promise<Told> {
  const beganAt = performance.now()
  const peerId = lost.peerId() ?? lost.name
  let silent = [...others]
  const isTold = async (node: ChaosNode): Promise<boolean> => {
    const { problemDetails } = await node.client.status()
    return problemDetails.some(
      ({ promise, what }) =>
        promises.includes(promise) && (what.includes(peerId) || new RegExp(`\\b${lost.name}\\b`).test(what)),
    )
  }
  while (!over.aborted) {
    // One that does not answer now is asked again.
    const told = await Promise.all(silent.map(node => isTold(node).catch(() => false)))
    silent = silent.filter((_, place) => told[place] !== true)
    if (silent.length === 0) return { afterMs: Math.round(performance.now() - beganAt), silent: [] }
    await sleep(lookMs)
  }
  const isLate = performance.now() - beganAt > toldMsMax + graceMs
  return { afterMs: null, silent: isLate ? silent.map(({ name }) => name) : [] }
}
