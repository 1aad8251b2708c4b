// Which aggregates are deleted or have ended. Nothing can be appended to those, not even that a subject is forgotten: who forgets one is told.
import type { AggregateKey } from '../core/command.ts'
import { isGlynError } from '../core/errors.ts'
import { removedEventType } from '../core/system-types.ts'
import type { LocalStore } from '../store/store.ts'
import type { NodeParts } from './parts/node-parts.ts'

/** Of those that this node leads, and can load. */
export async function endedHere(
  { engine, host, partitionOf }: Pick<NodeParts, 'engine' | 'host' | 'partitionOf'>,
  store: Pick<LocalStore, 'eventKinds'>,
  aggregates: readonly AggregateKey[],
): Promise<readonly AggregateKey[]> {
  if (!store.eventKinds().some(({ eventType }) => eventType === removedEventType)) return []
  const found = aggregates.map(async aggregate => {
    const partition = partitionOf(aggregate)
    if (engine.status(partition)?.canServe !== true) return []
    try {
      return (await host.load(partition, aggregate)).hasEnded === true ? [aggregate] : []
    } catch (error) {
      // It must not cost the rest of the list.
      if (!isGlynError(error)) throw error
      return []
    }
  })
  return (await Promise.all(found)).flat()
}
