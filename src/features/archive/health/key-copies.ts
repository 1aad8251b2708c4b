// Checks the copy of the encryption keys (`--keys-to`).

import type { ArchiveState, KeyCopyState } from '../../../api/history/archive-status.ts'
import type { Finding } from '../../../api/status/health-check.ts'
import { formatDuration } from '../../../core/text/format.ts'
import { quoted } from '../../../machine/shell-syntax.ts'
import type { ArchiveHealthSources } from './health-sources.ts'

/** The keys are copied every ten seconds. */
const lagMsMax = 60_000

/** Reported by the member that writes the archive. */
export function checkKeyCopyHealth({ self, running, nowMs, hasKeys }: ArchiveHealthSources): Finding[] {
  const archive = running.find(({ peerId }) => peerId === self)?.archive
  if (archive?.isWriter !== true) return []
  if (archive.keys !== null) return [...checkLag(archive.keys, nowMs), ...checkCleanup(archive.keys)]
  if (!hasKeys) return []
  const what = 'the archive has no keys, so encrypted data cannot be read after a restore'
  // A node with a `subject` does not start like this, but the history may still have events of a former one.
  return [{ id: 'keys', what, todo: 'start all members with --keys-to and a separate location' }]
}

function checkLag({ location, problem, copiedAt }: KeyCopyState, nowMs: number): Finding[] {
  const lagMs = copiedAt == null ? null : nowMs - Date.parse(copiedAt)
  if (problem === null && (lagMs ?? 0) < lagMsMax) return []
  const age = lagMs === null ? '' : ` (the copy is ${formatDuration(lagMs)} old)`
  return [
    {
      id: 'keys',
      what: `the newest keys are not copied to ${location}${age}, so some encrypted data could not be read after a restore`,
      because: problem ?? undefined,
      todo: `${problem === null ? 'check the key location' : 'fix that cause'}; copying resumes automatically`,
    },
  ]
}

function checkCleanup({ location, cleanupProblem }: KeyCopyState): Finding[] {
  if (cleanupProblem == null) return []
  return [
    {
      id: 'keys-kept',
      what: `old key copies stay in ${location}, so forgotten subjects can still be decrypted with them`,
      because: cleanupProblem,
      todo: 'use a key location that allows deletion and has no versioning or Object Lock',
    },
  ]
}

/** Reported by each member that has not read the copy since a recovery. */
export function checkRecoveredErasures({ unappliedErasures }: ArchiveHealthSources): Finding[] {
  if (unappliedErasures === null) return []
  const because = unappliedErasures.problem ?? undefined
  if (unappliedErasures.isSkipped) {
    const what =
      'the erasures of the key copy were skipped after the recovery, so forgotten subjects may be readable'
    const todo = 'forget those subjects again; the erasures are also applied as soon as the copy can be read'
    return [{ id: 'skipped', what, because, todo, tone: 'action-note' }]
  }
  const what = 'encrypted data waits until the erasures of the key copy are applied after the recovery'
  const todo = 'make the key copy readable, or end the wait with glyn-node archive skip-erasures'
  return [{ id: 'waiting', what, because, todo }]
}

export const checkOldKeys = ({ oldKeys }: ArchiveHealthSources): Finding[] =>
  oldKeys.map(({ location, cluster }) => ({
    id: cluster,
    what: `${location} still has the keys of cluster ${cluster}, which decrypt subjects that this restored cluster has forgotten`,
    todo: `if that cluster is retired, run glyn-node archive delete-keys ${quoted(location)} --cluster ${cluster}`,
  }))

/** Any full member can become the writer, so all of them need the same key location. */
export function checkKeyLocations({ running, state }: ArchiveHealthSources): Finding[] {
  const writer = running.find(({ archive }) => archive?.isWriter === true)
  if (writer?.archive == null) return []
  const describe = ({ keys }: ArchiveState): string =>
    keys == null ? 'no key location' : `the key location ${keys.location}`
  const expected = describe(writer.archive)
  return running.flatMap(({ peerId, name, archive }): Finding[] => {
    if (archive == null || state.nodes.get(peerId)?.role !== 'full' || describe(archive) === expected)
      return []
    const what = `node ${name} has ${describe(archive)}, and node ${writer.name}, which writes the archive, has ${expected}`
    return [{ id: `${peerId}/keys`, what, todo: 'start all members with the same --keys-to' }]
  })
}
