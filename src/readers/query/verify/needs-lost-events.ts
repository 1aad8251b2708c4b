// Finds out whether a read model has rows that only deleted or erased events can produce, so that a rebuild would lose them.
// The replay stops at the checkpoints of the copy, so the result does not depend on the load.
import { join } from 'node:path'
import { Replay } from './replay.ts'
import { prepareFolder, type VerifyInit } from './verify-read-model.ts'

/** A stand-in in place of a personal value is no loss. Throws if the comparison cannot be finished. */
export async function needsLostEvents(init: VerifyInit): Promise<boolean> {
  const { live, folder } = init
  const pathOf = (name: string): string => (folder === null ? ':memory:' : join(folder, `${name}.db`))
  const copyPath = folder === null ? null : pathOf('copy')
  const ignoreProgress = (): void => {}
  await prepareFolder(init)
  return await Replay.run(init, async replay => {
    const { facts: before } = await replay.copy({ type: 'copy', from: live, to: copyPath }, ignoreProgress)
    await replay.build({ path: pathOf('first'), until: before.checkpoints, isVaried: false }, ignoreProgress)
    const baseline = copyPath === null ? live : { path: copyPath }
    const {
      tables,
      unreadable,
      facts: after,
    } = await replay.compare(
      { type: 'compare', baseline, scratchPath: pathOf('differences'), ignoresStandIns: true },
      ignoreProgress,
    )
    // If the replay has had the same events, its rows differ for the reason that has made the rebuild due.
    const lacksEvents =
      after.inputs.events < before.inputs.events || after.inputs.erased > before.inputs.erased
    return lacksEvents && tables.length + unreadable.length > 0
  })
}
