// The paused handlers, activities and process managers of one partition. A pause is part of the checkpoint, so the next
// leader knows of it before it handles an event or fires a timer.
import { type CheckpointPositions, formatCheckpointKey } from './checkpoint/checkpoint-keys.ts'
import type { Checkpointer } from './checkpoint/checkpointer.ts'
import type { Restores } from './restores.ts'

/** What has paused a handler: an operator, or the restore of the cluster, which pauses all handlers at once. */
export type PausedBy = 'operator' | 'restore'

/** An activity without a position may be older than the backup, so it is paused too, unless it appears later than this. */
const newAfterRestoreMs = 86_400_000

/** A request to pause or resume a handler or a process manager. */
export interface PauseChange {
  readonly kind: 'handler' | 'process'
  /** The original name. */
  readonly name: string
  readonly isPaused: boolean
}

const processKey = (name: string): string => formatCheckpointKey({ type: 'pause', name, part: 'process' })

/** Reads the pause of a process manager, by its original name, from a stored checkpoint. */
export const isProcessPausedIn = (positions: CheckpointPositions, name: string): boolean =>
  positions[processKey(name)] === 1

export interface Pauses {
  /** `name` is the original name, here and below. */
  isHandlerPaused(name: string): boolean
  /** Records the change in the checkpoint. The caller flushes it. */
  setHandler(name: string, isPaused: boolean): void
  isProcessPaused(name: string): boolean
  /** Like `setHandler`. */
  setProcess(name: string, isPaused: boolean): void
  /**
   * Pauses an activity that starts for the first time since a restore by release 0.12.0 or earlier. Returns true if the
   * checkpoint has changed.
   */
  applyRestore(name: string, position: number | undefined): boolean
}

export function createPauses(init: {
  readonly positions: CheckpointPositions
  readonly checkpointer: Pick<Checkpointer, 'note'>
  readonly restores: Restores
  readonly wallTime: () => number
}): Pauses {
  const { lastFromBackup: restore } = init.restores
  const known = new Map<string, number>()
  const handlers = new Map<string, boolean>()
  const processes = new Map<string, boolean>()
  const keyOf = (name: string, part: 'state' | 'restore'): string =>
    formatCheckpointKey({ type: 'pause', name, part })
  const read = (key: string): number => known.get(key) ?? init.positions[key] ?? 0

  function write(key: string, value: number): void {
    known.set(key, value)
    init.checkpointer.note(key, value, { passed: 0 })
  }

  function isHandlerPaused(name: string): boolean {
    // Releases up to 0.12.0 store 2 for an activity that a restore has paused.
    if (!handlers.has(name)) handlers.set(name, read(keyOf(name, 'state')) > 0)
    return handlers.get(name) === true
  }

  function setHandler(name: string, isPaused: boolean): void {
    handlers.set(name, isPaused)
    write(keyOf(name, 'state'), Number(isPaused))
    if (restore !== undefined) write(keyOf(name, 'restore'), restore.timeMs)
  }

  function isProcessPaused(name: string): boolean {
    if (!processes.has(name)) processes.set(name, isProcessPausedIn(init.positions, name))
    return processes.get(name) === true
  }

  return {
    isHandlerPaused,
    setHandler,
    isProcessPaused,
    setProcess(name, isPaused) {
      processes.set(name, isPaused)
      write(processKey(name), Number(isPaused))
    },
    applyRestore(name, position) {
      if (restore === undefined || read(keyOf(name, 'restore')) === restore.timeMs) return false
      const isAffected =
        position === undefined
          ? init.wallTime() - restore.timeMs < newAfterRestoreMs
          : position < restore.index
      setHandler(name, isAffected || isHandlerPaused(name))
      return true
    },
  }
}
