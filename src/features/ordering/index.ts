// The global order of events: one sequence across all partitions that is the same on every node and in every rebuild.
export { createEventOrder, type EventOrder } from './event-order.ts'
export { causesCheck, type OrderingHealthSources } from './health-checks.ts'
export {
  checkTokenOrder,
  createOrderedPages,
  type OrderedPages,
  type OrderSource,
  type ReadEvents,
} from './ordered-pages.ts'
