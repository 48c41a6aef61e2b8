// SPDX-License-Identifier: Apache-2.0
// Collects the state of a cluster for a bug report. It has no messages or users, and the node masks the secrets in its configuration.
import { VERSION } from '#base/version'
import { type ApiResult, callAdmin, type Target } from './admin-client.ts'
import type { Command } from './command.ts'
import type { Shell } from './shell.ts'

const PATHS = [
  '/node',
  '/stats',
  '/alarms',
  '/history',
  '/config',
  '/config/differences',
  '/cluster/upgrade',
  '/changes',
  '/logs',
  '/replica-moves',
]

/** Fails only without the list of nodes, because a bundle is wanted most while parts of a cluster are down. */
export async function collectSupportBundle(shell: Shell, target: Target, command: Command): Promise<ApiResult> {
  const read = (path: string): Promise<ApiResult> => callAdmin(shell, target, command, { method: 'GET', path, query: {}, body: undefined })
  const nodes = await read('/nodes')
  if (nodes.kind === 'failed') return nodes
  const parts = await Promise.all(
    PATHS.map(async (path) => {
      const result = await read(path)
      if (result.kind === 'failed') shell.err(`robustmq: warning: the bundle lacks ${path}: ${result.problem}\n`)
      return [path, result.kind === 'done' ? result.reply : { problem: result.problem }] as const
    }),
  )
  return { kind: 'done', reply: { ctlVersion: VERSION, '/nodes': nodes.reply, ...Object.fromEntries(parts) } }
}
