// The API of process managers, shared by the library, HTTP and the CLI.
import type { RefusedCommand } from '../readers/dead-letters/refused-commands.ts'
import type { ParkedOptions, ParkedSelection } from './queries-api.ts'

export type { RefusedCommand } from '../readers/dead-letters/refused-commands.ts'

/** Selects refused commands by the `entry` or `instance` of a {@link RefusedCommand}, or selects all. */
export type RefusedSelection = ParkedSelection

/** The result of retrying or dropping refused commands. */
export interface RefusedOutcome {
  /** The number of commands that were accepted this time. */
  readonly sent: number
  readonly dropped: number
  /** The commands that were refused again, with the new reason. */
  readonly refused: readonly RefusedCommand[]
  /** The number of commands still listed. */
  readonly left: number
}

/** Manages the refused commands of process managers. Any node answers for the whole cluster. */
export interface ProcessesApi {
  /**
   * Lists up to 1000 commands, oldest first, that their target refused or could not accept and that the process did not
   * handle. Throws ENTITY_NOT_FOUND if the process is not loaded and has no list.
   */
  refused(name: string, options?: ParkedOptions): Promise<readonly RefusedCommand[]>
  /**
   * Resends refused commands in their original order, and removes accepted ones from the list. Throws like `refused`,
   * and ENTITY_NOT_FOUND if the selection is not listed. If it is interrupted by an error such as UNAVAILABLE, call it
   * again.
   */
  retryRefused(name: string, selection: RefusedSelection, options?: ParkedOptions): Promise<RefusedOutcome>
  /** Permanently discards refused commands. Throws like `retryRefused`. */
  dropRefused(name: string, selection: RefusedSelection, options?: ParkedOptions): Promise<RefusedOutcome>
}
