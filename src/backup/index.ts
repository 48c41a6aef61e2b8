// SPDX-License-Identifier: Apache-2.0
// Public interface of the backup layer.

export { type ArchivesOfNode, archiveRoutes } from './admin/archives-admin.ts'
export { backupRoutes } from './admin/backup-admin.ts'
export { pointRoutes } from './admin/points-admin.ts'
export { reportArchiveAlarms } from './archive-alarms.ts'
export {
  type BackupContents,
  type BackupHead,
  type BackupRecord,
  decodePairs,
  headOf,
  type OpenBackup,
  readBackup,
  withBackup,
} from './backup-format.ts'
export { type BackupSource, Backups } from './backups.ts'
export { bootstrapGroups, type RestoredGroup } from './bootstrap-groups.ts'
export { BackupState } from './continuous/backup-state.ts'
export { ContinuousBackup } from './continuous/continuous-backup.ts'
export { EntryHold } from './continuous/entry-hold.ts'
export { loadManifest } from './continuous/manifest.ts'
export { BackupObjects, pointIdOf } from './continuous/object-names.ts'
export { type ChosenPoint, choosePoint, listClusterPoints, type PointQuery } from './continuous/point-choice.ts'
export { PointReader } from './continuous/point-reader.ts'
export { type ReplicaLayout, ReplicaQueries } from './continuous/replica-queries.ts'
export { shareArchivedFindings } from './continuous/verify/archived-queries.ts'
export { DataReplacement } from './data-replacement.ts'
export { ExportService, RemoteGroupSource } from './group/export-rpc.ts'
export { type BackupGroups, GroupCollector } from './group/group-collector.ts'
export { GroupExporter, type GroupLayout } from './group/group-exporter.ts'
export { GroupLogs } from './group/group-logs.ts'
export { decodeEntries, decodeGroupEnd, entriesRecord, groupEndRecord } from './group/group-records.ts'
export type { Inventory } from './inventory.ts'
export { closedLogFiles, dedicatedLogDirectories, logDirectories, removeDirectory } from './log-files.ts'
export { QueueBarrier } from './queue-barrier.ts'
export { fillEmpty, RESTORED_LOGS_FILE, refuseUnfinished, removeRestored, requireEmpty } from './restore.ts'
export { audienceOf } from './snapshot/archive-audience.ts'
export {
  chooseCluster,
  describeCluster,
  type FoundCluster,
  findClusters,
  type SnapshotVisitor,
  snapshotPairs,
} from './snapshot/cluster-discovery.ts'
export { SeriesMarks } from './snapshot/series-marks.ts'
export { Snapshots } from './snapshot/snapshots.ts'
export { StateVersions } from './snapshot/state-versions.ts'
export { type UnpackOptions, unpackBackup } from './unpack.ts'
export { verifyBackup } from './verify.ts'
