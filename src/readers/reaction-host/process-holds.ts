// Holds the work of a process manager while this node's version of it is not the cluster's active one. Its cursors read
// nothing, its timers do not fire, and its instances accept no input, so only one version ever decides.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { GlynError } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { processOf } from '../process/process-aggregate.ts'
import { waitsForVersion, wrongVersion } from '../process/version-errors.ts'
import { processKeys } from '../reactions/names.ts'
import type { Reaction } from '../reactions/reaction.ts'

/** What the cluster knows about the versions of process managers. Each is named by its original name. */
export interface ActiveVersions {
  of(process: string): number
  /** Reports an instance that is stored at a version that this node's code does not have. */
  foundStored(process: string, version: number): void
}

/** A process manager as this node has loaded it. */
export interface LoadedProcess {
  readonly name: string
  readonly formerly: string
  readonly version: number
  readonly activeVersion: number
  /** Set for a workflow while members of an earlier release may return. */
  readonly waitsForLevel?: boolean | undefined
}

export interface ProcessHolds {
  /** Looks the process up by its original name. */
  isHeld(process: string): boolean
  /**
   * Returns the error for a command to an instance of a held process, or null. It is retryable, so that senders of every
   * release wait for another leader, and park nothing.
   */
  refusalFor(aggregate: AggregateKey): GlynError | null
  /** Makes one of the reactions of a process wait while the process is held. */
  applyTo(process: string, reaction: Reaction): Reaction
  /** Call this when a loaded or an active version may have changed. */
  review(): void
  /** The listener gets the current name of each process whose hold has ended. */
  onResumed(listener: (name: string) => void): void
}

export function createProcessHolds(init: {
  readonly log: Log
  readonly all: () => readonly LoadedProcess[]
  /** Looks the process up by its original name. */
  readonly find: (process: string) => LoadedProcess | undefined
}): ProcessHolds {
  const listeners: ((name: string) => void)[] = []
  /** The original names of the processes that were held at the last review. */
  let held: ReadonlySet<string> = new Set()

  function isHeld(process: string): boolean {
    const loaded = init.find(process)
    return loaded !== undefined && (isInactive(loaded) || loaded.waitsForLevel === true)
  }

  return {
    isHeld,
    refusalFor({ type }) {
      const process = processOf(type)
      const loaded = process === undefined ? undefined : init.find(process)
      if (loaded?.waitsForLevel === true)
        return new GlynError(
          'UNAVAILABLE',
          `workflow ${loaded.name} waits for the level of the cluster; see glyn-node status`,
          { fault: 'version' },
        )
      if (loaded === undefined || !isInactive(loaded)) return null
      const { name, version, activeVersion } = loaded
      const why = `its leader has version ${version} of process ${name}, and version ${activeVersion} is active; see glyn-node status`
      return new GlynError('UNAVAILABLE', wrongVersion(why).message, { fault: 'version' })
    },
    applyTo(process, reaction) {
      // Tracking the timers runs no code of the process, and keeps their count right.
      if (reaction.key === processKeys(process).timers) return reaction
      return {
        ...reaction,
        isHeld: () => isHeld(process),
        blockerOf: error =>
          error instanceof Error && waitsForVersion(error) ? 'version' : reaction.blockerOf?.(error),
      }
    },
    review() {
      const before = held
      held = new Set(init.all().flatMap(one => (isInactive(one) ? [one.formerly] : [])))
      for (const { name, formerly, version, activeVersion } of init.all()) {
        const wasHeld = before.has(formerly)
        if (wasHeld === held.has(formerly)) continue
        if (wasHeld) for (const listener of listeners) listener(name)
        else {
          const text = `process ${name}: this node has version ${version}, and holds its work while version ${activeVersion} is active`
          init.log[version < activeVersion ? 'warn' : 'info']({ process: name, version, activeVersion }, text)
        }
      }
    },
    onResumed: listener => void listeners.push(listener),
  }
}

export const isInactive = ({ version, activeVersion }: LoadedProcess): boolean => version !== activeVersion
