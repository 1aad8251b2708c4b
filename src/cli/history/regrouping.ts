// The part of `restore` that gives a backup another layout: its flags, and its report.
import { join, resolve } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { showGrouping } from '../../core/aggregate/grouping.ts'
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { formatDuration } from '../../core/text/format.ts'
import type { KeyAudit } from '../../features/archive/keys/key-audit.ts'
import type { BackupHeader } from '../../features/backup/backup-contents.ts'
import { spoolName } from '../../features/backup/restore-backup.ts'
import {
  createRegrouping,
  fileSpool,
  type Regrouping,
  type RegroupReport,
} from '../../features/regroup/index.ts'
import { partitionsIn } from '../../options/read-glyn-yaml.ts'
import { loadAggregates } from '../../plugin/load-aggregates.ts'
import type { Io } from '../io.ts'
import { showText } from '../output/show-value.ts'
import type { ReadProgress } from './read-progress.ts'

/** More partitions than this are summarized. */
const listedMax = 64

export interface RegroupFlags {
  readonly regroup?: string
  readonly partitions?: number
  readonly dataDir: string
}

export interface RegroupResult extends RegroupReport {
  readonly durationMs: number
}

export interface PreparedRegrouping {
  /** Throws INVALID_ARGUMENT if the code's glyn.yaml has another number of partitions than the backup, and no flag decides. */
  check(header: BackupHeader): void
  /** The signal ends the regrouping. The other methods need it to have succeeded. */
  begin(signal: AbortSignal): Regrouping
  report(): { readonly regrouped: RegroupResult }
  warnings(): readonly string[]
}

/** Loads the code before anything is created. Throws INVALID_ARGUMENT if it does not load. */
export async function prepareRegrouping(
  io: Io,
  { regroup, partitions, dataDir }: RegroupFlags,
  { audit, progress }: { readonly audit: KeyAudit; readonly progress: ReadProgress },
): Promise<PreparedRegrouping> {
  const aggregates = regroup === undefined ? [] : await loadCode(resolve(io.cwd, regroup))
  const written = regroup === undefined ? undefined : partitionsIn(resolve(io.cwd, regroup))
  const beganMs = performance.now()
  let stopped: AbortSignal | undefined
  const regrouping = createRegrouping({
    aggregates,
    partitions,
    spool: fileSpool(join(resolve(io.cwd, dataDir), spoolName)),
    keys: audit.keys,
    async onProgress(phase, done, total) {
      progress.onCount(phase, done, total)
      await nextTurn()
      stopped?.throwIfAborted()
    },
  })
  return {
    check({ cluster }) {
      if (partitions !== undefined || written === undefined || Number(written) === cluster.partitions) return
      throw new GlynError(
        'INVALID_ARGUMENT',
        `partitions is ${written} in the glyn.yaml of ${regroup}, and ${cluster.partitions} in the backup. Add --partitions ${written} to change the number, or --partitions ${cluster.partitions} to keep it`,
      )
    },
    begin(signal) {
      stopped = signal
      return regrouping
    },
    report: () => ({
      regrouped: { ...regrouping.report(), durationMs: Math.round(performance.now() - beganMs) },
    }),
    warnings: () => regroupingWarnings(regrouping.report()),
  }
}

async function loadCode(config: string): Promise<readonly AnyAggregate[]> {
  const directory = join(config, 'aggregates')
  const { loaded, failed } = await loadAggregates(directory)
  const [first] = failed
  if (first !== undefined)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `the group of an aggregate is unknown, because its file does not load: ${first.message}. Fix the file, and run the restore again`,
    )
  if (loaded.length === 0)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${directory} has no aggregates. Give --regroup the config directory with the new code. To keep all groups, use only --partitions`,
    )
  return loaded.map(({ definition }) => definition)
}

export function describeRegrouping(result: RegroupResult): readonly string[] {
  const {
    partitionsBefore,
    eventsPerPartition: events,
    changedGroups,
    typesWithoutCode,
    splitCommands,
    placeholders,
  } = result
  const spread =
    events.length > listedMax
      ? `${Math.min(...events)} to ${Math.max(...events)} (--json lists all)`
      : events.join(' ')
  return [
    `regrouped and verified in ${formatDuration(result.durationMs)}: ${counted(events.length, 'partition')} (was ${partitionsBefore})`,
    `  events per partition: ${spread}`,
    ...changedGroups.map(
      ({ type, from, to }) => `  ${type}: ${showGrouping(to)} (was ${showGrouping(from)})`,
    ),
    ...(typesWithoutCode.length === 0
      ? []
      : [`  without code, so their groups stay: ${typesWithoutCode.join(', ')}`]),
    ...(splitCommands === 0
      ? []
      : [`  commands whose aggregates are now in different partitions: ${splitCommands}`]),
    ...(placeholders === 0 ? [] : [`  placeholders of removed events: ${placeholders}`]),
    ...(events.length === partitionsBefore
      ? []
      : [`  write \`partitions: ${events.length}\` into glyn.yaml`]),
  ].map(showText)
}

function regroupingWarnings({ wereWritesStopped, repeatedCalls }: RegroupReport): readonly string[] {
  if (!wereWritesStopped)
    return [
      'Writes were not stopped for this backup, so use the result only as a rehearsal. It lacks every later command, and repeats ' +
        'the calls of handlers and consumers that were running or have run since. For the real change, run `glyn-node stop-writes`, and then make a new backup.',
    ]
  return [...Map.groupBy(repeatedCalls, ({ kind, name }) => `${kind} ${name}`)].map(([reader, all]) => {
    const count = all.reduce((sum, one) => sum + one.count, 0)
    return `${reader} may receive ${counted(count, 'event')} again, because its work on them outlasted stop-writes.`
  })
}
