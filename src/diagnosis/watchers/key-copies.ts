// Checks the copy of the encryption keys (`--keys-to`).
import type { ArchiveState } from '../../api/archive-status.ts'
import type { Finding } from '../promise.ts'

export function ofKeys(keys: ArchiveState['keys']): Finding[] {
  const about = { id: 'keys', todo: null }
  if (keys == null) {
    const what =
      'the archive has no keys, so encrypted data cannot be read after a restore: name another place for them with --keys-to'
    return [{ ...about, what, tone: 'note' }]
  }
  if (keys.problem === null) return []
  const what = `the newest keys are not copied to ${keys.location}, so some encrypted data could not be read after a restore`
  return [{ ...about, what, because: keys.problem }]
}
