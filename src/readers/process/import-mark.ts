// Records that an import has brought commands of a process manager or an activity. A removed command leaves only a
// digest, so nothing else would show later that its id was used by another cluster.
//
// The mark is an entry in a list of refused commands that no process owns. Every release can store, back up and regroup
// such a list, and none shows it.
import { LRUCache } from 'lru-cache'
import type { SendCommand } from '../../aggregates/command-path.ts'
import { ownIdPrefix } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { type RefusedCommand, refusedKey } from '../dead-letters/refused-commands.ts'
import { senderOf } from './derived-id.ts'

const rememberedMax = 1000

/** The command that writes the mark. The name of a process contains no slash. */
export const importMark = (process: string) => ({
  aggregate: refusedKey(`imported/${process}`),
  commandId: `${ownIdPrefix}imported`,
})

/** Returns a function that marks the senders of these appended commands. It throws like any call to a leader. */
export function createImportMarker(
  send: SendCommand,
  clock: Clock,
): (commandIds: readonly string[], options: Parameters<SendCommand>[1]) => Promise<void> {
  const marks = new LRUCache<string, Promise<void>>({ max: rememberedMax })

  async function write(process: string, options: Parameters<SendCommand>[1]): Promise<void> {
    const mark = importMark(process)
    const data: RefusedCommand = {
      entry: 'imported',
      instance: '',
      aggregate: mark.aggregate,
      command: '',
      code: 'imported',
      message: '',
      time: new Date(clock.wallTime()).toISOString(),
      attempt: 1,
    }
    await send({ ...mark, command: { type: 'Refuse', data }, metadata: {} }, options)
  }

  return async (commandIds, options) => {
    for (const process of new Set(commandIds.flatMap(id => senderOf(id) ?? []))) {
      const writing = marks.get(process) ?? write(process, options)
      marks.set(process, writing)
      try {
        await writing
      } catch (error) {
        marks.delete(process)
        throw error
      }
    }
  }
}
