// How useful the read model of a query on one node is to the rest of the cluster.

/**
 * - `ready`: the read model is complete, and follows the events.
 * - `stalled`: it is complete, but paused, failing, or still catching up after a start.
 * - `building`: it is incomplete.
 * - `opening`: the query's thread is starting.
 * - `failed`: the query does not load, or has stopped.
 * - `none`: the query is on standby, or this node does not have it.
 */
export type CopyState = 'ready' | 'stalled' | 'building' | 'opening' | 'failed' | 'none'

export const isComplete = (state: CopyState | undefined): boolean => state === 'ready' || state === 'stalled'
