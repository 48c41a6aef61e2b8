// SPDX-License-Identifier: Apache-2.0
// Passes the requests of /ingest, /registry and RabbitMQ's management API to the instance of their tenant.
import { must } from '#base/assert'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { splitQualifiedName } from '#base/tenant-name'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import type { Ingest } from '#contract/http/ingest'
import type { ManagementApi, NodeStatus, OperatorLogins } from '#contract/http/management'
import type { RegistryRoute } from '#contract/http/registry-route'
import type { Caller } from '#contract/http/route'
import { type OperatorAccess, untilStopped } from '#server'
import type { RunningTenant } from '../compose/tenant.ts'

export type OpenTenant = (name: string) => Promise<RunningTenant>

type ManagementHandler = ReturnType<ManagementApi>

/** A sender without credentials cannot tell which tenants exist, and does not start one. */
export const ingestOfTenant =
  (open: OpenTenant, tenants: TenantDirectory) =>
  async (name: string, caller: Caller | undefined): Promise<Ingest> => {
    const tenant = tenants.named(name)
    if (caller === undefined && !(tenant?.state === 'active' && tenant.isUsed))
      throw new PlatformError(ERROR_CODES.notAuthenticated, 'use an API key with the role ingest')
    const instance = await open(name)
    const { ingest } = instance.stack
    return { admit: (request) => ingest.admit(request), take: (request, body) => untilStopped(instance, ingest.take(request, body)) }
  }

export const registryOfTenant =
  (open: OpenTenant) =>
  async (name: string, { method, path }: RegistryRoute): Promise<RegistryRoute> => {
    const instance = await open(name)
    const found = instance.stack.registry.find((route) => route.method === method && route.path === path)
    const own = must(found, 'every stack has the same registry routes')
    return { ...own, handle: (request) => untilStopped(instance, own.handle(request)) }
  }

export interface ManagementDeps {
  readonly open: OpenTenant
  readonly access: OperatorAccess
  readonly logins: OperatorLogins
  readonly tenants: TenantDirectory
  readonly status: NodeStatus
}

/** The user name or the token chooses the tenant. That of `default` refuses the logins of unknown and suspended ones. */
export function managementOfAll(ofDefault: ManagementApi, { open, access, logins, tenants, status }: ManagementDeps): ManagementHandler {
  const own = ofDefault(loginsOf(logins, undefined), status)
  const handlers = new WeakMap<RunningTenant, ManagementHandler>()
  return async (request, peer) => {
    try {
      const name = tenants.size === 0 ? undefined : tenantNamedBy(request.headers.get('authorization') ?? '', access, peer.address)
      if (name === undefined || tenants.named(name)?.state !== 'active') return await own(request, peer)
      const instance = await open(name)
      const handle =
        handlers.get(instance) ?? must(instance.stack.management, 'every stack has the same protocols')(loginsOf(logins, name), status)
      handlers.set(instance, handle)
      return await untilStopped(instance, Promise.resolve(handle(request, peer)))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return Response.json({ error: error.code.name.replaceAll('-', '_'), reason: error.message }, { status: error.code.http })
    }
  }
}

function tenantNamedBy(authorization: string, access: OperatorAccess, address: string): string | undefined {
  const basic = /^basic +(\S+)$/i.exec(authorization.trim())?.[1]
  if (basic === undefined) return access.identifyIssued(authorization, address)?.tenant
  return splitQualifiedName(Buffer.from(basic, 'base64').toString())?.tenant
}

/** Accepts only the operators of one tenant, or with undefined those of the cluster. */
function loginsOf(logins: OperatorLogins, tenant: string | undefined): OperatorLogins {
  const ifOwn = (caller: Caller | undefined): Caller | undefined => (caller?.tenant === tenant ? caller : undefined)
  return {
    has: (name) => logins.has(name),
    recall: async (authorization, address) => ifOwn(await logins.recall(authorization, address)),
    identify: async (authorization, address) => ifOwn(await logins.identify(authorization, address)),
  }
}
