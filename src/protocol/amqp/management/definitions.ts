// SPDX-License-Identifier: Apache-2.0
// Routes that export and import definitions, of the cluster or of one virtual host.
import { exportDefinitions } from '../admin/definitions/export-admin.ts'
import { DEFINITIONS_BYTES_MAX, importDefinitions } from '../admin/definitions/import-admin.ts'
import { exportUsers } from '../admin/definitions/user-export.ts'
import { RABBITMQ_VERSION } from '../context.ts'
import { DEFAULT_VHOST } from '../topology/model.ts'
import { badRequest, json, noContent } from './reply.ts'
import { type ManagementRequest, READ, type Route } from './route.ts'
import { anonymousDecision } from './users.ts'

const LOGGED_WARNINGS_MAX = 100
const COMMON = { path: '/definitions/:vhost?', tag: 'administrator' } as const

export const definitionRoutes: readonly Route[] = [
  {
    ...COMMON,
    ...READ,
    handle: async (request) => {
      const vhost = exportedVhost(request)
      const users = vhost === undefined ? await exportUsers(request.deps, undefined) : {}
      return json({ rabbitmq_version: RABBITMQ_VERSION, ...(await exportDefinitions(request.deps, vhost)), ...users })
    },
  },
  {
    ...COMMON,
    method: 'POST',
    role: 'admin',
    bodyBytesMax: DEFINITIONS_BYTES_MAX,
    handle: async (request) => {
      const { deps, bytes } = request
      const vhost = request.params['vhost'] && request.vhost()
      const options =
        vhost === undefined
          ? { vhost: DEFAULT_VHOST, allowAnonymous: anonymousDecision(request) }
          : { vhost, isSingleVhost: true, skipUsers: true }
      const { warnings } = await importDefinitions(deps, bytes, { ...options, origin: 'management' })
      for (const warning of warnings.slice(0, LOGGED_WARNINGS_MAX))
        deps.ports.logger.log('warn', 'a definitions file was not imported exactly', { warning, warnings: warnings.length })
      return noContent()
    },
  },
]

/** RabbitMQ answers an export of an unknown virtual host with 400. */
function exportedVhost({ deps, params: { vhost } }: ManagementRequest): string | undefined {
  if (vhost === undefined || deps.topology.vhosts.has(vhost)) return vhost
  throw badRequest('vhost_not_found')
}
