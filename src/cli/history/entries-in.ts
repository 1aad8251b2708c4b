// Computes the number of entries in a backup from its header.

import { parseToken } from '../../core/history/token.ts'
import type { BackupHeader } from '../../features/backup/backup-contents.ts'

export const entriesIn = ({ token }: BackupHeader): number =>
  [...parseToken(token).values()].reduce((sum, index) => sum + index, 0)
