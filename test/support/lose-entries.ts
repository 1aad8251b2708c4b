// Simulates a failover to a lagging standby: the newest entries are lost, and their indexes are reused.
import type { SharedMemory } from '../../src/store/memory/memory-shared-store.ts'

export function loseEntries(memory: SharedMemory, partition: number, keptIndex: number): void {
  for (const entry of memory.logs.get(partition)?.splice(keptIndex) ?? []) {
    for (const { aggregateType, aggregateId, commandId } of entry) {
      const found = [...memory.streams].find(
        ([, { key }]) => key.type === aggregateType && key.id === aggregateId,
      )
      if (found === undefined) throw new Error(`${aggregateType}/${aggregateId} has no stream`)
      const [name, stream] = found
      stream.events.pop()
      stream.commands.delete(commandId)
      memory.events -= 1
      if (stream.events.length === 0) memory.streams.delete(name)
    }
  }
}
