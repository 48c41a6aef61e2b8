// SPDX-License-Identifier: Apache-2.0
// Declares `ctl export`, `diff` and `apply`.
import { type Command, command, option } from '../command.ts'

const FILES = {
  ...option('file FILE', 'local.files', 'A resource file, or - for standard input; may be repeated', 'list'),
  names: ['-f', '--file'],
}
const PRUNE = option('prune', 'query.prune', 'Also delete the items that an earlier apply had and these files lack')
const DETAILS = { shows: 'resources', isSlow: true } as const

export const RESOURCE_FILE_COMMANDS: readonly Command[] = [
  command('export', 'GET /resources', 'Print all stored resources as a TOML file, with password hashes', DETAILS),
  command('apply', 'POST /resources', 'Make the cluster match resource files', {
    ...DETAILS,
    options: [
      FILES,
      PRUNE,
      option('if-match TAG', 'local.etag', 'Make only the changes that diff has shown with this tag'),
      option('yes', 'yes', 'Never ask for confirmation; required to prune without a terminal'),
    ],
  }),
  command('diff', 'POST /resources', 'Show what apply would change, and exit with 3 if anything', { ...DETAILS, options: [FILES, PRUNE] }),
]
