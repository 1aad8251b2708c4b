// Records when a leader first saw a reaction. A file that has not loaded has no name yet, so its start is kept under the
// name of the file until it loads. A process manager also keeps the time, which tells its history from its own events.
//
// The records take the form of readings and renames, whose names no reaction can have. Release 0.12.0 carries those through a
// regrouping, but refuses to regroup a checkpoint with a new type of key.
import { basename, dirname } from 'node:path'
import { stemOf } from '../../../plugin/plugin-files.ts'
import {
  type CheckpointPositions,
  entriesOfType,
  formatCheckpointKey,
} from '../checkpoint/checkpoint-keys.ts'
import type { Checkpointer } from '../checkpoint/checkpointer.ts'
import { processKeys } from '../names.ts'
import type { Reaction } from '../reaction.ts'

export interface Sighting {
  /** The commit index of the partition. */
  readonly index: number
  readonly timeMs: number
}

export interface ProcessStart {
  readonly timeMs: number
  /** The fields that its `emptyState` had then. */
  readonly fields: readonly string[]
  /** True if it had already run on release 0.12.0 or earlier. `timeMs` is then that of the upgrade. */
  readonly isUpgraded: boolean
}

export interface FirstSeen {
  /** Stores a record for each of these files that has none. */
  noteUnloaded(files: readonly string[]): void
  /** Returns the index at which the reaction starts if it is new, and has `startFrom: 'now'`. */
  indexOf(reaction: Pick<Reaction, 'file'>): number
  /** Takes the original name. `fields` is called if the process has no record yet. */
  ofProcess(name: string, file: string | undefined, fields: () => readonly string[]): ProcessStart & Sighting
  /** Called when a reaction has noted its first position. Returns true if the checkpoint must be flushed. */
  settle(reaction: Pick<Reaction, 'file'>): boolean
}

const markOf = (name: string, formerly: string): string =>
  formatCheckpointKey({ type: 'rename', kind: 'process', name: `=${encodeURIComponent(name)}`, formerly })

const indexKeyOf = (name: string): string =>
  formatCheckpointKey({ type: 'reading', reaction: `=${encodeURIComponent(name)}`, number: 1, filter: {} })

/** The time is 0 once the file has loaded. The extension does not count, because a fix may change it. */
function keysOfFile(file: string): Readonly<Record<keyof Sighting, string>> {
  const name = `${basename(dirname(file))}/${stemOf(file)}`
  return { index: indexKeyOf(name), timeMs: markOf(name, '=') }
}

/** Whether a file has a recorded start in this partition, and has not loaded there since. */
export const hasUnloadedFile = (positions: CheckpointPositions): boolean =>
  entriesOfType(positions, 'rename').some(([{ formerly }, timeMs]) => formerly === '=' && timeMs > 0)

/** Returns the records of process managers, by their original names. */
export const processStartsIn = (positions: CheckpointPositions): ReadonlyMap<string, ProcessStart> =>
  new Map(
    entriesOfType(positions, 'rename', 'process/=%7B').map(([{ name, formerly }, timeMs]) => [
      formerly,
      { ...(JSON.parse(decodeURIComponent(name.slice(1))) as ProcessStart), timeMs },
    ]),
  )

export function createFirstSeen(init: {
  /** The positions at the start of this leadership. */
  readonly positions: CheckpointPositions
  readonly checkpointer: Pick<Checkpointer, 'note' | 'flush'>
  /** Returns when this leader first had the file. Without a file, the definition was there from the start. */
  readonly seenHere: (file: string | undefined) => Sighting
}): FirstSeen {
  const known = { ...init.positions }
  const processes = new Map(processStartsIn(known))
  const loaded = new Set<string>()
  let hasNotes = false

  function note(key: string, value: number): void {
    known[key] = value
    init.checkpointer.note(key, value, { passed: 0 })
  }

  function recorded(file: string | undefined): Sighting | undefined {
    if (file === undefined) return undefined
    const keys = keysOfFile(file)
    const { [keys.index]: index, [keys.timeMs]: timeMs = 0 } = known
    return index === undefined || timeMs === 0 ? undefined : { index, timeMs }
  }

  const sightingOf = (file: string | undefined): Sighting => recorded(file) ?? init.seenHere(file)

  return {
    noteUnloaded(files) {
      const unrecorded = files.filter(file => !loaded.has(file) && recorded(file) === undefined)
      for (const file of unrecorded) {
        const [keys, { index, timeMs }] = [keysOfFile(file), init.seenHere(file)]
        note(keys.index, index)
        note(keys.timeMs, timeMs)
      }
      if (unrecorded.length > 0) void init.checkpointer.flush()
    },
    indexOf: ({ file }) => sightingOf(file).index,
    ofProcess(name, file, fields) {
      const stored = processes.get(name)
      const indexKey = indexKeyOf(`start of ${name}`)
      if (stored !== undefined) return { ...stored, index: known[indexKey] ?? 0 }
      const facts = { fields: fields(), isUpgraded: known[processKeys(name).in] !== undefined }
      const start = { ...facts, ...sightingOf(file) }
      processes.set(name, start)
      note(indexKey, start.index)
      note(markOf(JSON.stringify(facts), name), start.timeMs)
      hasNotes = true
      return start
    },
    settle({ file }) {
      // A later version or name in this file must start at its own deployment.
      const isRecorded = file !== undefined && recorded(file) !== undefined
      if (isRecorded) note(keysOfFile(file).timeMs, 0)
      if (file !== undefined) loaded.add(file)
      const mustFlush = isRecorded || hasNotes
      hasNotes = false
      return mustFlush
    },
  }
}
