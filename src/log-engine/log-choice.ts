// The value of the `store` option that makes a database commit the log.
import type { Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import type { LogStore } from './log-store.ts'

/** What an adapter gets from the starting node. */
export interface LogStoreContext {
  readonly clock: Clock
  readonly log: Log
  /** Aborts if the start is cancelled or fails. */
  readonly signal: AbortSignal
  readonly onProgress: ((text: string) => void) | undefined
}

/** A database commits the log and decides who leads, and each data directory is only a cache. Created by `postgresLog`. */
export interface LogStoreChoice {
  readonly kind: 'log'
  /**
   * Connects one node, which closes the result. The node retries while this throws UNAVAILABLE.
   * @internal
   */
  open(context: LogStoreContext): Promise<LogStore>
}
