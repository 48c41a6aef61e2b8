// SPDX-License-Identifier: Apache-2.0
// Collects the state of a cluster for a bug report. It has no messages or users, and the node masks the secrets of its configuration and
// connectors. A long list is cut after its first page, which `meta.next` then shows.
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
  '/archives',
  '/backups',
  '/tenants',
  '/unread',
  '/connectors',
]
/** The lists of the workload, each with its limit. */
const LIMITS: Readonly<Record<string, number>> = {
  '/backlogs': 100,
  '/topic-sizes': 100,
  '/amqp/queues': 1000,
  '/kafka/topics': 1000,
  '/kafka/groups': 1000,
  '/rocketmq/groups': 1000,
  '/shared-groups': 1000,
  '/links': 1000,
}

/** Fails only without the list of nodes, because a bundle is wanted most while parts of a cluster are down. */
export async function collectSupportBundle(shell: Shell, target: Target, command: Command): Promise<ApiResult> {
  const read = (path: string): Promise<ApiResult> =>
    callAdmin(shell, target, command, { method: 'GET', path, query: path in LIMITS ? { limit: LIMITS[path] } : {}, body: undefined })
  const nodes = await read('/nodes')
  if (nodes.kind === 'failed') return nodes
  const parts = await Promise.all(
    [...PATHS, ...Object.keys(LIMITS)].map(async (path) => {
      const result = await read(path)
      if (result.kind === 'failed') shell.err(`robustmq: warning: the bundle lacks ${path}: ${result.problem}\n`)
      return [path, result.kind === 'done' ? result.reply : { problem: result.problem }] as const
    }),
  )
  return { kind: 'done', reply: { ctlVersion: VERSION, '/nodes': nodes.reply, ...Object.fromEntries(parts) } }
}
