// SPDX-License-Identifier: Apache-2.0
// Decides which tenant a login names, before anything about it is verified. Only that tenant's `Security` may then see its credentials.
import { type AuthenticationSettings, orderOf } from '#base/config/authentication'
import type { ListenerAdmission } from '#base/config/listener'
import { DEFAULT_TENANT_NAME, splitQualifiedName } from '#base/tenant-name'
import { userNameOf } from '#base/text/saslprep'
import { looksLikeToken, unverifiedClaims } from '#base/token/token'
import { tenantOfToken } from './source/token-source.ts'

/** What a client has sent to say who it is. */
export interface Claim {
  /** Empty if absent. */
  readonly userName: string
  /** A password or token. */
  readonly password?: Buffer | undefined
}

/** The other tenants, which only the broker of `default` knows. */
export interface OtherTenants {
  readonly tenants: { named(name: string): object | undefined; readonly isInUse: boolean }
  /** The current sources of all tenants. */
  readonly sources: () => AuthenticationSettings
}

type TokenSourceRow = AuthenticationSettings['jwt'][number]

const isOfDefaultAlone = ({ tenant = DEFAULT_TENANT_NAME, tenantClaim }: TokenSourceRow): boolean =>
  tenant === DEFAULT_TENANT_NAME && tenantClaim === undefined

export class TenantClaims {
  /** The tenant of this broker. */
  readonly own: string
  readonly #others: OtherTenants | undefined

  constructor(own = DEFAULT_TENANT_NAME, others?: OtherTenants) {
    this.own = own
    this.#others = others
  }

  /** Whether this broker's listeners may get the clients of other tenants. */
  get hasOtherTenants(): boolean {
    return this.#others?.tenants.isInUse === true
  }

  /**
   * The listener or the user name decides, and otherwise the token. Undefined if listener and user name disagree, or if the token
   * names a tenant that its source may not serve. The tenant need not exist.
   */
  tenantOf({ userName, password }: Claim, admission: ListenerAdmission): string | undefined {
    if (this.#others === undefined) return this.own
    const named = this.shadowingTenant(userName)
    if (named !== undefined) return (admission.tenant ?? named) === named ? named : undefined
    if (admission.tenant !== undefined) return admission.tenant
    return password !== undefined && looksLikeToken(password) ? this.#tenantOfToken(password, admission) : this.own
  }

  /** The other tenant to which a login with this name goes, so that a user of this broker cannot have the name. */
  shadowingTenant(userName: string): string | undefined {
    const prefix = this.#prefixOf(userName)
    return prefix !== undefined && this.#others?.tenants.named(prefix) !== undefined ? prefix : undefined
  }

  /** Whether this broker must neither verify nor admit the login. */
  isForeign(claim: Claim, admission: ListenerAdmission): boolean {
    return this.tenantOf(claim, admission) !== this.own
  }

  /**
   * Whether the credentials could be meant for a tenant, such as a deleted or misspelled one. They must be verified even where
   * credentials are otherwise ignored, or the client would become an anonymous one of `default`.
   */
  needsVerification({ userName, password }: Claim, admission: ListenerAdmission): boolean {
    if (this.#others === undefined) return this.#prefixOf(userName) === this.own
    if ((admission.tenant ?? this.own) !== this.own || (this.hasOtherTenants && userNameOf(userName).includes('+'))) return true
    return password !== undefined && looksLikeToken(password) && (this.hasOtherTenants || this.othersTakeTokens(admission))
  }

  /** Whether the listener has a JWT source of another tenant. */
  othersTakeTokens(admission: ListenerAdmission): boolean {
    return !this.#tokenSources(admission).every(isOfDefaultAlone)
  }

  /** The user's name within this tenant: 'ann' for 'acme+ann'. */
  localName(userName: string): string {
    const split = this.own === DEFAULT_TENANT_NAME ? undefined : splitQualifiedName(userNameOf(userName))
    return split?.tenant === this.own ? split.name : userName
  }

  /** Says why nobody who logs in with this name has it here. */
  prefixProblem(userName: string): string | undefined {
    const local = this.localName(userName)
    if (local !== userName) return `only a login has the prefix '${this.own}+'; within the tenant, the user is '${local}'`
    const tenant = this.shadowingTenant(userName)
    return tenant && `a name that begins with '${tenant}+' logs in to the tenant '${tenant}'; select that tenant, and omit the prefix`
  }

  #prefixOf(userName: string): string | undefined {
    return userName.includes('+') ? splitQualifiedName(userNameOf(userName))?.tenant : undefined
  }

  /** A source that names the token's issuer precedes one that takes any, and then the audience breaks a tie. */
  #tenantOfToken(password: Buffer, admission: ListenerAdmission): string | undefined {
    const sources = this.#tokenSources(admission)
    const claims = sources.every(isOfDefaultAlone) ? undefined : unverifiedClaims(password)
    if (claims === undefined) return this.own
    const ofIssuer = sources.filter(({ issuer }) => issuer !== undefined && issuer === claims['iss'])
    const candidates = ofIssuer.length > 0 ? ofIssuer : sources.filter(({ issuer }) => issuer === undefined)
    const audiences = [claims['aud']].flat()
    const source = candidates.find(({ audience }) => audience !== undefined && audiences.includes(audience)) ?? candidates[0]
    return source?.tenantClaim === undefined ? (source?.tenant ?? this.own) : tenantOfToken(claims, source.tenantClaim, source.tenants)
  }

  /** In query order. */
  #tokenSources({ sources }: ListenerAdmission): readonly TokenSourceRow[] {
    const all = this.#others?.sources()
    if (all === undefined || all.jwt.length === 0) return []
    return orderOf(all, sources).flatMap((name) => all.jwt.filter((row) => row.name === name))
  }
}
