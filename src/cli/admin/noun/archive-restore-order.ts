// SPDX-License-Identifier: Apache-2.0
// The command line of `robustmq ctl archive restore`.

import { parseCommandLine } from '../command-line.ts'
import { ARCHIVE_RESTORE } from './archive-commands.ts'

export interface ArchiveRestoreOrder {
  /** Of the configuration. */
  readonly file: string | undefined
  readonly settings: readonly string[]
  /** The name under which a cluster has written to the archives. */
  readonly cluster: string | undefined
  readonly isCheck: boolean
  readonly isJson: boolean
}

/** `words` are those after `ctl`. Undefined for any other command, and for words that are wrong or ask for help: `runAdminCommand` answers those. */
export function archiveRestoreOrder(words: readonly string[]): ArchiveRestoreOrder | undefined {
  const line = parseCommandLine(words)
  if (line.kind !== 'command' || line.command !== ARCHIVE_RESTORE) return undefined
  const { values, common } = line
  return {
    file: (values.get('local.file') as string | undefined) ?? common.file,
    settings: common.settings,
    cluster: values.get('local.cluster') as string | undefined,
    isCheck: values.has('local.check'),
    isJson: common.isJson,
  }
}
