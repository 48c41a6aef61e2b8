// SPDX-License-Identifier: Apache-2.0
// Reads a name, groups and roles from the verified claims of the OpenID Connect issuer.

import type { OidcSettings } from '#base/config/section/oidc-schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { claimAt, hasUnverifiedEmail, namesAt } from '#base/token/token'
import { type Grant, grantsOf } from './grants.ts'

export type Claims = Readonly<Record<string, unknown>>

/** Verified claims about one subject. Of several sources, the first that has a claim supplies it. */
export interface ClaimSource {
  readonly origin: 'the ID token' | 'userinfo' | 'the access token'
  readonly claims: Claims
}

/** A person or service of the issuer. It is never a local operator, even one of the same name. */
export interface SsoIdentity {
  /** The `sub` claim, which is unique and stable within the issuer. */
  readonly subject: string
  /** For display only: the issuer may let people change it. */
  readonly name: string
  readonly groups: readonly string[]
  /** Never empty. */
  readonly grants: readonly Grant[]
}

/** The limit of `sub` in OpenID Connect. */
const NAME_LENGTH_MAX = 255
const GROUPS_SHOWN_MAX = 20

const isName = (claim: unknown): claim is string => typeof claim === 'string' && /^\P{Cc}+$/u.test(claim) && claim.length <= NAME_LENGTH_MAX

export const sourceOf = (sources: readonly ClaimSource[], claim: string): ClaimSource | undefined =>
  sources.find(({ claims }) => claimAt(claims, claim) !== undefined)

/** '' if the claims name nobody. */
export const nameIn = (sources: readonly ClaimSource[], { nameClaim }: OidcSettings): string =>
  [nameClaim, 'sub'].flatMap((claim) => sources.map(({ claims }) => claimAt(claims, claim))).find(isName) ?? ''

/** Throws notAuthenticated if the claims have no subject, and notPermitted if none of their groups has a role. */
export function identityOf(sources: readonly ClaimSource[], settings: OidcSettings): SsoIdentity {
  const { groupsClaim, roles } = settings
  const subject = sources[0]?.claims['sub']
  if (!isName(subject)) throw new PlatformError(ERROR_CODES.notAuthenticated, 'the token has no valid claim sub')
  const name = nameIn(sources, settings)
  const refusal = (problem: string): PlatformError =>
    new PlatformError(ERROR_CODES.notPermitted, `${name} has no role in admin.oidc.roles: the claim ${groupsClaim} ${problem}`)
  const source = sourceOf(sources, groupsClaim)
  if (source === undefined) throw refusal(describeAbsence(sources, groupsClaim))
  if (groupsClaim === 'email' && sources.some(({ claims }) => hasUnverifiedEmail(claims))) throw refusal('is not verified')
  const groups = namesAt(source.claims, groupsClaim)
  if (groups === undefined) throw refusal('is not a list of names')
  const grants = grantsOf(roles, groups)
  if (grants.length === 0) throw refusal(describeGroups(groups))
  return { subject, name, groups, grants }
}

function describeAbsence(sources: readonly ClaimSource[], claim: string): string {
  const isDistributed = sources.some(({ claims }) => typeof claimAt(claims['_claim_names'], claim) === 'string')
  return isDistributed
    ? 'is replaced by a link (_claim_names), as Entra ID does above 200 groups: use app roles, or send only the groups assigned to the application'
    : `is missing from ${sources.map(({ origin }) => origin).join(' and ')}`
}

function describeGroups(groups: readonly string[]): string {
  if (groups.length === 0) return 'is empty'
  const more = groups.length - GROUPS_SHOWN_MAX
  const shown = groups.slice(0, GROUPS_SHOWN_MAX).map((group) => JSON.stringify(group.slice(0, NAME_LENGTH_MAX)))
  return `lists ${shown.join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}
