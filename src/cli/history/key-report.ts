// What `restore` and `backup verify` report about the keys of encrypted events.

import { GlynError } from '../../core/errors.ts'
import type { KeyAuditReport } from '../../features/archive/keys/key-audit.ts'
import type { ErasedRun } from '../../features/process-instances/erased-runs.ts'
import { quoted } from '../../machine/shell-syntax.ts'
import { listAggregates } from './restore-report.ts'

/** The line of the summary. There is none for a history without encrypted events. */
export function describeKeys({ encryptedEvents, copy, missing }: KeyAuditReport): readonly string[] {
  if (encryptedEvents === 0) return []
  if (copy === null) return [`keys     not checked; events that need them: ${encryptedEvents}`]
  const written = copy.writtenAt === null ? '' : `, last written ${copy.writtenAt}`
  const found = encryptedEvents - (missing?.events ?? 0)
  return [`keys     ${copy.location} covers ${found} of ${encryptedEvents} encrypted events${written}`]
}

/** Describes missing keys and damaged objects. A fault may have several lines. */
export function keyFaults({ copy, missing }: KeyAuditReport): readonly string[] {
  if (copy === null) return []
  const faults: string[] = []
  if (copy.damaged.length > 0)
    faults.push(
      [
        `These objects of the key copy ${copy.location} are damaged:`,
        ...copy.damaged.map(name => `  ${name}`),
      ].join('\n'),
    )
  if (missing !== null)
    faults.push(
      [
        `Events that cannot be decrypted because ${copy.location} lacks their keys: ${missing.events}. The oldest is from ${missing.since}.`,
        ...listAggregates(missing.aggregates),
        ...(missing.keys > missing.aggregates.length ? [`  (${missing.keys} keys in all)`] : []),
      ].join('\n'),
    )
  return faults
}

const missingAdvice =
  'Queries and handlers stop at such an event, until you start the node and run `glyn-node forget --lost-keys`.'

/** Throws FILE_DAMAGED if the key copy lacks a key of the history. */
export function refuseMissingKeys(
  keys: KeyAuditReport,
  { isArchive }: { readonly isArchive: boolean },
): void {
  if (keys.missing === null) return
  const before = new Date(Date.parse(keys.missing.since) - 1).toISOString()
  const earlier = isArchive ? ` To restore the last moment before these events, add --at ${before}.` : ''
  const advice = `Nothing was restored.${earlier} To restore them without their keys, add --without-keys.`
  throw new GlynError('FILE_DAMAGED', [...keyFaults(keys), advice].join('\n'), { details: { keys } })
}

/** The warnings after a restore. */
export function keyWarnings(report: KeyAuditReport): readonly string[] {
  if (report.copy !== null) {
    const faults = keyFaults(report)
    return report.missing === null ? faults : faults.with(-1, `${faults.at(-1)}\n${missingAdvice}`)
  }
  if (report.encryptedEvents === 0) return []
  return [
    `No keys were restored, so encrypted events cannot be read: ${report.encryptedEvents}.\n${missingAdvice}`,
  ]
}

export function erasedRunWarnings(runs: readonly ErasedRun[]): readonly string[] {
  if (runs.length === 0) return []
  return [
    [
      `Runs of workflows that cannot continue, because their personal data was erased after the restore point: ${runs.length}`,
      ...listAggregates(runs.map(({ workflow, id }) => ({ type: workflow, id }))),
      'They call nothing, and end as failed. Compare their aggregates with what the old cluster did for them.',
    ].join('\n'),
  ]
}

/** Names the keys that the old cluster leaves behind. */
export function describeOldKeys({ copy }: KeyAuditReport): readonly string[] {
  if (copy === null || copy.objects === 0) return []
  return [
    `The keys of the old cluster stay in ${copy.location}, and can still decrypt subjects that you forget later.`,
    'When the old cluster is stopped permanently and you have a backup or an archive of the new one, delete them:',
    `  glyn-node archive delete-keys ${quoted(copy.location)} --cluster ${copy.cluster}`,
  ]
}
