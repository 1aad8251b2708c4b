// Computes the number of entries in a backup from its header.

import type { BackupHeader } from '../backup/backup-contents.ts'
import { parseToken } from '../core/token.ts'

export const entriesIn = ({ token }: BackupHeader): number =>
  [...parseToken(token).values()].reduce((sum, index) => sum + index, 0)
