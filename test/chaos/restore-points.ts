// Restores the archive of a run as it was at its restore points, as `glyn-node restore --at` does, and reads what came of it.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { silentLog } from '../../src/core/log.ts'
import type { Increment } from '../../src/features/archive/format/increment.ts'
import { archiveAsBackup } from '../../src/features/archive/restore/read-archive.ts'
import { restoreBackup } from '../../src/features/backup/restore-backup.ts'
import { createNode } from '../../src/node/create-node.ts'
import type { ChaosArchive } from './chaos-archive.ts'
import { checkRestore, type Restored, type Told } from './check-restore.ts'
import { readDisk } from './collect-dump.ts'
import type { Violation } from './violation.ts'

/** A node is started on so many of them. */
const startedMax = 3
const timeoutMs = 120_000
/** One mistake is in all later ones, too. */
const wrongMax = 5

export interface RestoreReport {
  readonly points: number
  readonly restored: number
  readonly started: number
  readonly violations: readonly Violation[]
}

export interface RestoreInit {
  readonly archive: ChaosArchive
  readonly folder: string
  readonly config: string
  readonly accounts: readonly string[]
  /** The time of day at which the history began. */
  readonly beganAtMs: number
  readonly told: Told
  /** Of more, so many from the first to the last. */
  readonly pointsMax: number
  readonly signal: AbortSignal
}

export async function restorePoints(init: RestoreInit): Promise<RestoreReport> {
  const increments = await init.archive.increments()
  const timeOf = (increment: Increment | undefined): number =>
    increment === undefined ? Number.NEGATIVE_INFINITY : Date.parse(increment.madeAt) - init.beganAtMs
  const points = increments.flatMap(({ point, madeAt }, place) => {
    if (point === null) return []
    const before = increments.slice(0, place).findLast(one => one.point !== null)
    return {
      madeAt,
      atMs: timeOf(increments[place]),
      beforeMs: timeOf(before),
      isPartial: point.lacks !== undefined,
    }
  })
  const chosen = spread(points, init.pointsMax)
  const started = spread(chosen.slice(1), Math.min(startedMax, Math.ceil(init.pointsMax / 4)))
  const violations: Violation[] = []
  let wrong = 0
  let restored = 0
  for (const point of chosen) {
    if (wrong >= wrongMax) break
    const directory = join(init.folder, 'restored')
    const before = violations.length
    try {
      const found = await restore(init, {
        directory,
        madeAt: point.madeAt,
        isStarted: started.includes(point),
      })
      violations.push(...checkRestore({ ...point, ...found }, init.told).slice(0, wrongMax))
      restored += 1
    } catch (error) {
      init.signal.throwIfAborted()
      violations.push({ guarantee: 'restore', text: `--at ${point.madeAt}: ${String(error)}` })
    }
    if (violations.length > before) wrong += 1
    rmSync(directory, { recursive: true, force: true })
  }
  return { points: points.length, restored, started: started.length, violations }
}

async function restore(
  { archive, config, accounts, signal }: RestoreInit,
  {
    directory,
    madeAt,
    isStarted,
  }: { readonly directory: string; readonly madeAt: string; readonly isStarted: boolean },
): Promise<Pick<Restored, 'events' | 'parcels' | 'balances' | 'mayLackEnded'>> {
  const source = archiveAsBackup(archive.store, { atMs: Date.parse(madeAt), signal })
  const { takenAt, token, removedLater } = await restoreBackup(source, archive.store.location, directory, {
    log: silentLog,
    signal,
  })
  if (takenAt !== madeAt) throw new Error(`it was restored as of ${takenAt}`)
  const { events, parcels, damage } = await readDisk(directory, null)
  if (damage.length > 0) throw new Error(damage.join('; '))
  const mayLackEnded = removedLater?.writtenAgainAt !== undefined
  if (!isStarted) return { events, parcels, mayLackEnded, balances: null }
  const node = await createNode({ topic: 'bank_events', dataDirectory: directory, configDirectory: config })
  try {
    const balances: Record<string, readonly number[]> = {}
    for (const id of accounts) {
      const { state } = await node.loadAggregate('bank_account', id, { timeoutMs })
      const row = (await node.query('balance', 'get', { id }, { after: token, timeoutMs })) as {
        amount: number
      } | null
      balances[id] = [(state as { readonly balance: number }).balance, row?.amount ?? 0]
    }
    return { events, parcels, mayLackEnded, balances }
  } finally {
    await node.close()
  }
}

/** With the last one, and the first where there is room. */
function spread<Value>(values: readonly Value[], count: number): readonly Value[] {
  if (values.length <= count) return values
  const step = (values.length - 1) / Math.max(1, count - 1)
  return Array.from({ length: count }, (_, at) => values[Math.round(values.length - 1 - at * step)])
    .filter(value => value !== undefined)
    .reverse()
}
