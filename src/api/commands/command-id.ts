// Creates command ids. They are UUIDv7 (RFC 9562), so that ids created together are adjacent in the log's index. The ids of
// one millisecond have no order.
import { randomUUIDv7 } from 'node:crypto'
import { markAsGenerated } from '../../core/aggregate/generated-id.ts'

export const createCommandId = (): string => markAsGenerated(randomUUIDv7())
