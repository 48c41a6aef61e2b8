// SPDX-License-Identifier: Apache-2.0
// Maps the verified claims of the OpenID Connect issuer to a name and a role.

import type { OidcSettings } from '#base/config/section/oidc-schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { qualifiedName } from '#base/tenant-name'
import { claimAt, namesAt } from '#base/token/token'
import type { Caller, Role } from '#contract/http/route'

export type Claims = Readonly<Record<string, unknown>>

/** A person or service of the issuer. It is never a local operator, even one of the same name. */
export interface SsoIdentity {
  /** The `sub` claim, which is unique and stable within the issuer. */
  readonly subject: string
  /** For display only: the issuer may let people change it. */
  readonly name: string
  readonly role: Role
  /** Absent for an operator of the cluster. */
  readonly tenant?: string | undefined
}

/** The limit of `sub` in OpenID Connect. */
const NAME_LENGTH_MAX = 255
const GROUPS_SHOWN_MAX = 20

const isName = (claim: unknown): claim is string => typeof claim === 'string' && /^\P{Cc}+$/u.test(claim) && claim.length <= NAME_LENGTH_MAX

/** Local operators have no space in their names, so this is never the name of one. */
export const callerNameOf = (name: string): string => `sso ${name}`

export function ssoCaller({ name, role, tenant }: SsoIdentity, address: string): Caller {
  if (tenant === undefined) return { name: callerNameOf(name), role, address, login: 'sso' }
  return { name: callerNameOf(qualifiedName(tenant, name)), role, address, login: 'sso', tenant }
}

/** '' if the claims name nobody. */
export const nameIn = (claims: Claims, { nameClaim }: OidcSettings): string =>
  [claimAt(claims, nameClaim), claims['sub']].find(isName) ?? ''

/** The first mapping whose group is among `groups`. */
const mappingOf = ({ roles }: OidcSettings, groups: readonly string[]) => roles.find(({ group }) => groups.includes(group))

/** Throws notAuthenticated if the claims have no subject, and notPermitted if none of their groups has a role. */
export function identityOf(claims: Claims, settings: OidcSettings): SsoIdentity {
  const { sub: subject } = claims
  if (!isName(subject)) throw new PlatformError(ERROR_CODES.notAuthenticated, 'the token has no valid claim sub')
  const name = nameIn(claims, settings)
  const groups = namesAt(claims, settings.groupsClaim)
  const mapping = mappingOf(settings, groups ?? [])
  if (mapping !== undefined) return { subject, name, role: mapping.role, ...(mapping.tenant !== undefined && { tenant: mapping.tenant }) }
  throw new PlatformError(
    ERROR_CODES.notPermitted,
    `${name} has no role in admin.oidc.roles: the claim ${settings.groupsClaim} ${describe(groups)}`,
  )
}

function describe(groups: readonly string[] | undefined): string {
  if (groups === undefined) return 'is not a list of names'
  if (groups.length === 0) return 'is missing or empty'
  const more = groups.length - GROUPS_SHOWN_MAX
  const shown = groups.slice(0, GROUPS_SHOWN_MAX).map((group) => JSON.stringify(group.slice(0, NAME_LENGTH_MAX)))
  return `lists ${shown.join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}
