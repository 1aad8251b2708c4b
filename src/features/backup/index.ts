// Backups: restore points, the backup file, and restoring it to a new data directory.
export { restoredPayload } from './appended-entries.ts'
export { createBackupApi } from './backup-api.ts'
export {
  type BackupHeader,
  type BackupPart,
  type BackupSummary,
  backupVersion,
  type Gap,
  type HistoryPart,
  type RequestedTime,
} from './backup-contents.ts'
export { backupMagic, encodeFrame, frameBytesMax, frameKinds, readFrames } from './backup-frames.ts'
export { encodeBackup } from './encode-backup.ts'
export { forkedSettings } from './forked-settings.ts'
export { type BackupHealthSources, backupsCheck } from './health-checks.ts'
export { createNoteBackup } from './note-backup.ts'
export { fillStore, type HistoryRewrite, type OtherRemovals, type RestoredHistory } from './restore-backup.ts'
export { createRestorePoints, type RestorePoints } from './restore-points.ts'
export { readToEnd } from './save-backup.ts'
export { readHeads, writeBackup } from './write-backup.ts'
