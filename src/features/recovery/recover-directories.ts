// Opens the data directories of stopped nodes, plans a recovery, and applies it after confirmation.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { GlynError } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { type DataDirectory, openDataDirectory } from '../../platform/data-directory.ts'
import { recover } from './recover.ts'
import { planRecovery, type RecoveryPlan, type Survivor } from './recovery-plan.ts'

/**
 * Calls `confirm` with the plan before writing anything, and changes nothing if it returns false. Throws what
 * `planRecovery` throws, ALREADY_RUNNING for the directory of a running node, and ENTITY_NOT_FOUND for a directory
 * without a database.
 */
export async function recoverDirectories(
  paths: readonly string[],
  options: {
    readonly log: Log
    readonly confirm: (plan: RecoveryPlan) => Promise<boolean>
    readonly timeMs: () => number
    /** The operator's identity, for the audit. */
    readonly caller: string
  },
): Promise<{ readonly plan: RecoveryPlan; readonly isDone: boolean }> {
  for (const path of paths) {
    if (existsSync(join(path, 'glyn.db')) && existsSync(join(path, 'identity.key'))) continue
    throw new GlynError(
      'ENTITY_NOT_FOUND',
      `${path} is not the data directory of a node: it needs glyn.db and identity.key`,
    )
  }
  const opened: DataDirectory[] = []
  try {
    const survivors: Survivor[] = []
    for (const path of paths) {
      const directory = await openDataDirectory(path, options.log)
      opened.push(directory)
      survivors.push({ path, peerId: directory.identity.peerId, store: directory.store })
    }
    const plan = planRecovery(survivors)
    const isNeeded = plan.groups.some(({ action }) => action !== 'keep')
    if (!isNeeded || !(await options.confirm(plan))) return { plan, isDone: false }
    await recover(plan, survivors, { timeMs: options.timeMs(), caller: options.caller })
    return { plan, isDone: true }
  } finally {
    await Promise.all(opened.map(directory => directory.close()))
  }
}
