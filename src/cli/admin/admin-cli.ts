// SPDX-License-Identifier: Apache-2.0
// The entry points that need the table of `ctl` commands, and with it the schemas of all resources.
export { runAdminCommand } from './admin-command.ts'
export { wordsForContext, wordsForLogin } from './cluster-target.ts'
export { isClusterOperation, parseArchiveRestore } from './command-line.ts'
export { commandLineOf, helpText } from './help.ts'
