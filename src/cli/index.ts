// SPDX-License-Identifier: Apache-2.0
// The public interface of the CLI layer.
export type { ExitCode } from './admin/admin-command.ts'
export type { ArchiveRestoreOptions } from './admin/command-line.ts'
export type { ConfiguredNode, Shell } from './admin/shell.ts'
export { runBenchCommand } from './bench/bench-command.ts'
export type { BenchShell } from './bench/bench-shell.ts'
export { type CtlCommand, type CtlParseResult, parseCtl } from './cluster/arguments.ts'
export { ClusterChange } from './cluster/cluster-change.ts'
export { type ClusterAccess, ClusterInspector } from './cluster/cluster-inspector.ts'
export { type CtlOutput, runCtl } from './cluster/ctl.ts'
export type { ImportShell } from './import/import-shell.ts'
export { runMessageCommand } from './message/message-command.ts'
export type {
  Connection,
  Message,
  MessageProperties,
  MessageShell,
  MqttClient,
  MqttEvents,
  Subscription,
} from './message/mqtt-client.ts'
export { longNames, type Option, option, ParsedArgs, tokenize } from './options.ts'
export { printable } from './text/terminal-text.ts'
export { recordText } from './text/value-text.ts'

/** Loaded on demand, so that a node does not carry the importers. */
export const loadImportCommand = () => import('./import/import-command.ts')

/** Loaded on demand, so that the other commands start without the schemas of the admin API. */
export const loadAdminCli = () => import('./admin/admin-cli.ts')
