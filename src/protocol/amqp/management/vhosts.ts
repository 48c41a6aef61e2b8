// SPDX-License-Identifier: Apache-2.0
// Routes that list, show, create, change and delete virtual hosts.

import * as z from 'zod'
import { unsupportedProtection } from '#contract/http/unsupported-protection'
import { deletionProtectionOf } from '../admin/definitions/vhost-plan.ts'
import { planVhost, planVhostDeletion } from '../admin/vhosts-admin.ts'
import { QUEUE_TYPES } from '../topology/model.ts'
import type { VirtualHost } from '../topology/virtual-hosts.ts'
import { Columns, list, type Row, show, type Wanted } from './listing.ts'
import { vhostStates } from './nodes.ts'
import { noContent, notFound, stored } from './reply.ts'
import { FLAG, type ManagementRequest, READ, type Route, TAGS } from './route.ts'
import { DEPTH_FIELDS, sumQueues } from './statistics.ts'

const VHOST = z.object({
  description: z.string().nullish(),
  tags: TAGS.nullish(),
  // RabbitMQ 3.13 shows 'undefined' for no type, and tools send it back.
  default_queue_type: z.enum([...QUEUE_TYPES, 'undefined', '']).nullish(),
  protected_from_deletion: FLAG.nullish(),
  tracing: FLAG.refine((isOn) => !isOn, 'the firehose tracer is not supported; see robustmq ctl trace').nullish(),
})

const ONE = { path: '/vhosts/:vhost', role: 'admin', tag: 'administrator' } as const

export const vhostRoutes: readonly Route[] = [
  {
    ...READ,
    path: '/vhosts',
    handle: (request) =>
      list(request, {
        items: request.deps.topology.vhosts.list(),
        isVisible: ({ name }) => request.caller.meets({ ...READ, tag: 'monitoring' }) || request.caller.seesInto(name),
        keyOf: ({ name }) => name,
        nameOf: ({ name }) => name,
        rowsOf: async function* (vhosts, isWanted) {
          const states = await statesOf(request, isWanted)
          for (const vhost of vhosts) yield [{ ...(await vhostRow(request, vhost, isWanted)), ...states }]
        },
      }),
  },
  {
    ...ONE,
    ...READ,
    handle: async (request) => {
      const vhost = request.deps.topology.vhosts.describe(request.vhost())
      const { isWanted } = new Columns(request.query['columns'])
      return show(request, { ...(await vhostRow(request, vhost, isWanted)), ...(await statesOf(request, isWanted)) })
    },
  },
  { ...ONE, method: 'PUT', handle: putVhost },
  {
    ...ONE,
    method: 'DELETE',
    handle: async (request) => {
      const name = request.param('vhost')
      if (!(await planVhostDeletion(request.deps, name).commit())) throw notFound(`there is no virtual host '${name}'`)
      return noContent()
    },
  },
]

async function putVhost(request: ManagementRequest): Promise<Response> {
  const { permissions } = request.deps
  const { caller } = request
  const name = request.param('vhost')
  const { description, tags, default_queue_type: type, protected_from_deletion: isProtected } = await request.body(VHOST)
  if (isProtected) throw unsupportedProtection(deletionProtectionOf(name))
  const defaultQueueType = QUEUE_TYPES.find((known) => known === type)
  const isNew = await planVhost(request.deps, { name, description: description ?? '', tags: tags ?? [], defaultQueueType }).commit()
  // As in RabbitMQ, the creator may use its virtual host. A user without RabbitMQ permissions must not be restricted to this one.
  if (isNew && caller.kind === 'user' && permissions.recordOf(caller.name) !== undefined)
    await permissions.put(name, caller.name, { configure: '.*', write: '.*', read: '.*' })
  return stored(isNew)
}

const statesOf = async (request: ManagementRequest, isWanted: Wanted): Promise<Row> =>
  isWanted('cluster_state') ? { cluster_state: await vhostStates(request) } : {}

async function vhostRow(request: ManagementRequest, { name, description, tags, defaultQueueType }: VirtualHost, isWanted: Wanted) {
  const metadata = { description, tags, default_queue_type: defaultQueueType ?? 'classic' }
  const row: Row = { name, ...metadata, metadata, tracing: false }
  if (request.query['disable_stats'] === 'true' || ![...DEPTH_FIELDS, 'message_stats'].some(isWanted)) return row
  const { depths, messageStats } = await sumQueues(request, [name])
  return { ...row, ...depths, message_stats: messageStats }
}
