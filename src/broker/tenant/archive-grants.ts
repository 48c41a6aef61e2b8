// SPDX-License-Identifier: Apache-2.0
// The rules of a tenant's `archives`: who may be granted what, and which topic settings a grant allows. A tenant learns only the names
// of the archives that it has been granted.
import type { Compatibility } from '#base/compatibility/compatibility'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Tenant, TenantSettings } from '#contract/client/tenant-directory'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { Protocol } from '../protocol.ts'

/** Throws if a tenant's settings cannot be changed this way. `before` is undefined for a new tenant. */
export type SettingsCheck = (before: TenantSettings | undefined, after: TenantSettings) => void

export const isGranted = ({ archives }: TenantSettings, archive: string): boolean => archives?.includes(archive) === true

/** `configured` names the cluster's archives. */
export const grantCheck =
  (compatibility: Compatibility, configured: () => readonly string[]): SettingsCheck =>
  (before = {}, after) => {
    if (after.archives !== undefined || after.archivedBytes !== undefined)
      compatibility.require('tenantArchives', "a tenant's use of archives")
    const unknown = after.archives?.find((archive) => !isGranted(before, archive) && !configured().includes(archive))
    if (unknown !== undefined) throw new PlatformError(ERROR_CODES.configInvalid, `archives: no [[archive]] table is named '${unknown}'`)
  }

/** Why the tenant's topic settings cannot name the archive. Undefined if they can. */
export function grantProblem({ settings }: Tenant, archive: string): string | undefined {
  if (isGranted(settings, archive)) return undefined
  const granted = settings.archives?.map((name) => `"${name}"`).join(', ') || 'none'
  return `archive = "${archive}": expected an archive that an operator of the cluster has granted to the tenant, which has ${granted}`
}

/** For the tenant's own alarms. Undefined unless its settings still name an archive whose grant was revoked. */
export function revocationProblem(
  { settings }: Tenant,
  topics: TopicResolver,
  protocols: readonly Pick<Protocol, 'namedArchives'>[],
): string | undefined {
  const ofTopics = topics.archiveRules().flatMap(({ archive }) => archive ?? [])
  const ofProtocols = protocols.flatMap((protocol) => protocol.namedArchives?.() ?? [])
  const archive = [...ofTopics, ...ofProtocols].find((name) => !isGranted(settings, name))
  if (archive === undefined) return undefined
  return `the archive '${archive}' is no longer granted: messages stay on disk, or are refused if their topic is external, until no topic settings or queue policies name it`
}
