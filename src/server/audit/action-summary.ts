// SPDX-License-Identifier: Apache-2.0
// Says in words what the `action` of an audit entry does. The words are derived when the entry is read, so older entries have them too.
import { type ApiRoute, routeName } from '#contract/http/route'
import type { AuditEntry } from './entry.ts'

/** The actions whose method and path would mislead. */
const IRREGULAR: readonly (readonly [action: RegExp, summary: string])[] = [
  [/^login$/, 'Log in'],
  [/^reload$/, 'Reload the configuration'],
  [/^DELETE .*\/queues\/.*\/(contents|messages)$/, 'Purge the ready messages of a queue'],
  [/^DELETE \/(clients|connections)\//, 'Close a connection'],
  [/^POST .*\/(publish|messages)$/, 'Publish a message'],
  [/^POST \/queues\/.*\/get$/, 'Get messages from a queue'],
  [/^POST .*\/definitions\b/, 'Import definitions'],
  [/^GET .*\/definitions\b/, 'Export definitions'],
  [/^POST \/subjects\/.*\/versions$/, 'Register a schema'],
]

const VERBS: Readonly<Record<string, string>> = { GET: 'read', POST: 'create', PUT: 'set', PATCH: 'change', DELETE: 'delete' }

/** An admin route is described by the first clause of its summary, if this node has the route. */
export function actionSummaries(
  routes: readonly Pick<ApiRoute, 'method' | 'path' | 'summary'>[],
): (entry: Pick<AuditEntry, 'api' | 'action'>) => string {
  const known = new Map(routes.map((route) => [routeName(route), route.summary.replace(/(?:[;:.] |, which | with `).*/, '')]))
  return ({ api, action }) =>
    (api === 'admin' ? known.get(action) : undefined) ??
    IRREGULAR.find(([pattern]) => pattern.test(action))?.[1] ??
    wordsOf(action).replace(/^./, (letter) => letter.toUpperCase())
}

/** 'DELETE /policies/{vhost}/{name}' is 'delete policy', 'POST /connectors/{name}/pause' is 'pause connector'. */
function wordsOf(action: string): string {
  const [method = '', path = ''] = action.split(' ')
  if (!path.startsWith('/')) return action.replace(/(?<=[a-z])(?=[A-Z])/g, ' ').toLowerCase()
  const words = path.split('/').filter((segment) => /^[\w-]{2,}$/.test(segment))
  const verb = method === 'POST' && /[^s}]$/.test(path) ? words.pop() : VERBS[method]
  const nouns = method === 'GET' ? words : words.map((word) => word.replace(/ies$/, 'y').replace(/(?<!s)s$/, ''))
  return [verb, ...nouns].join(' ').replaceAll('-', ' ')
}
