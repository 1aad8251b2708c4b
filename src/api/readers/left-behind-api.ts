// The API for orphaned state of handlers and processes whose files were removed.
import type { ReadOptions } from './queries-api.ts'

/** Orphaned state of a handler or process that no loaded file defines. Nothing processes it. */
export interface LeftBehind {
  readonly kind: 'handler' | 'process'
  /** The original name, before any rename. */
  readonly name: string
  /** The number of timers of a process manager. They do not fire. @count */
  readonly timers: number
  /** The number of parked events. @count */
  readonly parked: number
}

/** Lists, drops or transfers orphaned state. */
export interface LeftBehindApi {
  /**
   * Lists orphaned state of all partitions by kind and name. Throws UNAVAILABLE while a partition has no leader or a
   * handler file fails to load.
   */
  list(options?: ReadOptions): Promise<readonly LeftBehind[]>
  /**
   * Permanently discards the checkpoint, events, timers and refused commands. Throws ENTITY_NOT_FOUND if the name is
   * not listed.
   */
  drop(kind: LeftBehind['kind'], name: string, options?: ReadOptions): Promise<LeftBehind>
  /**
   * Transfers the state, and returns what was transferred. A target handler processes the remaining events up to its
   * own starting position. A target process takes the timers and states of instances for which it has received nothing.
   * Throws ENTITY_NOT_FOUND if the source is not listed or the target is not loaded.
   */
  handOver(
    kind: LeftBehind['kind'],
    name: string,
    to: { readonly to: string },
    options?: ReadOptions,
  ): Promise<LeftBehind>
}
