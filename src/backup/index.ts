// SPDX-License-Identifier: Apache-2.0
// Backups, as roles compose them.
export { backupRoutes } from './admin/backup-admin.ts'
export { type BackupHead, contentsOf } from './backup-format.ts'
export { type BackupSource, Backups } from './backups.ts'
export type { Census } from './census.ts'
export { type RestoreTarget, refuseUnfinished, restoreBackup } from './restore.ts'
