// SPDX-License-Identifier: Apache-2.0
// Commands about archives.
import { type Command, columns, command, operand, option } from '../command.ts'

const ARCHIVE_COLUMNS = columns(
  'ARCHIVE name',
  'STATE state',
  'PACKS packs number',
  'SIZE bytes bytes',
  'OLDEST oldestAt ago',
  'WAITING waitingBytes bytes',
  'WAITING_SINCE waitingSince ago',
  'SNAPSHOT snapshotAt ago',
  'TYPE type',
  'PLACE place',
  'ERROR error',
)

/** Asks no node, and is carried out by the program that has the disk. */
export const ARCHIVE_RESTORE = command(
  'archive restore',
  '',
  'Make an empty data_path that of the first node of a new cluster, from the archives that its configuration names',
  {
    operands: [
      { ...operand('CONFIG', 'local.file', 'Configuration of the node that is to be, with its [[archive]] tables'), isOptional: true },
    ],
    options: [
      option('cluster NAME', 'local.cluster', 'Which cluster, when several have written to the archives'),
      option('check', 'local.check', 'Only say what would be restored, and what is missing'),
    ],
  },
)

export const ARCHIVE_COMMANDS: readonly Command[] = [
  command('archive list', 'GET /archives', 'List the archives: what is in them, what waits for them, and the last snapshot', {
    columns: ARCHIVE_COLUMNS,
  }),
  command('archive snapshot', 'POST /archives/snapshot', 'Pack all that waits and write a snapshot: then the archives have everything', {
    columns: ARCHIVE_COLUMNS,
  }),
  ARCHIVE_RESTORE,
]
