// The event source for a second query host on a simulated node. Its code is never broken, and it has no files to scrub.
import type { Clock } from '../../../core/clock.ts'
import { eventSource } from '../../../features/queries/index.ts'
import type { NodeParts } from '../../../node/node-parts.ts'
import type { EventSource } from '../../../readers/query/query.ts'
import { createMemoryKeyStore } from '../../../store/memory/memory-key-store.ts'

export const secondSource = (parts: NodeParts, clock: Clock): EventSource =>
  eventSource(
    { ...parts, clock, aggregates: new Map(), aggregateProblems: () => [], keys: createMemoryKeyStore() },
    null,
  )
