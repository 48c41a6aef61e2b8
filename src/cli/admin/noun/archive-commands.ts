// SPDX-License-Identifier: Apache-2.0
// Commands for archives, the recovery points in them, and trial copies.
import { type Command, columns, command, operand, option } from '../command.ts'

const ARCHIVE_COLUMNS = columns(
  'ARCHIVE name',
  'STATE state',
  'PACKS packs number',
  'SIZE bytes bytes',
  'OLDEST oldestAt ago',
  'WAITING waitingBytes bytes',
  'WAITING_SINCE waitingSince ago',
  'UNPACKED unpackedBytes bytes',
  'SNAPSHOT snapshotAt ago',
  'TYPE type',
  'PLACE place',
  'ERROR error',
)

/** Runs locally, without the admin API. */
export const ARCHIVE_RESTORE = command(
  'archive restore',
  '',
  'Restore the first node of a new cluster from the configured archives into an empty data_path',
  {
    operands: [{ ...operand('CONFIG', 'local.file', 'Configuration of the new node, with its [[archive]] tables'), isOptional: true }],
    options: [
      option('cluster NAME', 'local.cluster', 'Cluster to restore, if the archives hold several'),
      option('check', 'local.check', 'Only report what would be restored, and what is missing'),
      option('trial', 'local.trial', 'Restore a copy that runs no connector and changes no archive, beside the original'),
      option('take-over', 'local.takeOver', "Keep the original's client ids and groups at other systems"),
      option('allow-partial', 'local.allowPartial', 'Take over although packs are missing or corrupt'),
    ],
  },
)

export const ARCHIVE_COMMANDS: readonly Command[] = [
  command('archive list', 'GET /archives', 'List archives with their size, backlog and last snapshot', {
    columns: ARCHIVE_COLUMNS,
  }),
  command('archive snapshot', 'POST /archives/snapshot', 'Archive the backlog and write a metadata snapshot', {
    columns: ARCHIVE_COLUMNS,
  }),
  command('archive resume', 'POST /archives/resume', 'Resume archiving and backups after a restore without a flag', {
    done: 'archiving and backups run',
  }),
  command('archive claim', 'POST /archives/{name}/claim', 'Resume deletion after a copy of this cluster has written to an archive', {
    operands: [operand('NAME', 'path.name', 'Name of the archive')],
    done: 'this cluster is the only writer of archive {name}',
    preview: 'asks',
  }),
  ARCHIVE_RESTORE,
  command('backups list', 'GET /backups/points', 'List the recovery points of continuous backup, the newest first', {
    shows: 'pages',
    columns: columns('POINT id', 'COMPLETED completedAt time', 'STATE state', 'PROBLEM problem'),
  }),
  command('backups status', 'GET /backups', 'Show whether continuous backup works, and the range of its points'),
  command('backups now', 'POST /backups/points', 'Write a recovery point with everything acknowledged so far', { isSlow: true }),
  command('backups rescue', 'POST /backups/rescues', 'Bring a deleted queue, stream or topic back into the running cluster', {
    shows: 'rescue',
    options: [
      option('queue NAME', 'body.queue', 'The queue or stream to rescue'),
      option('vhost NAME', 'body.vhost', "The queue's virtual host (default /)"),
      option('kafka-topic NAME', 'body.kafkaTopic', 'The Kafka topic to rescue'),
      option('topic FILTER', 'body.topic', 'The MQTT topics to rescue, under $rescued/'),
      option('at TIME', 'body.at', 'Take the last point by this time (default: the last before the deletion)'),
      option('point ID', 'body.point', 'Take this recovery point'),
      option('file BACKUP', 'local.file', 'Upload and take this backup file'),
      option('as NAME', 'body.as', 'Another name, without bindings, or a prefix for MQTT topics'),
      option('merge', 'body.merge', 'Append to the queue or the rescued topics that exist'),
      option('dry-run', 'query.dryRun', 'Only count the messages and check the target'),
    ],
  }),
  command('trial show', 'GET /trial', 'Show whether this cluster is a trial copy'),
  command('trial promote', 'DELETE /trial', 'Make a trial copy an ordinary cluster, which runs its connectors and writes to its archives', {
    done: 'the trial has ended',
    preview: 'asks',
  }),
]
