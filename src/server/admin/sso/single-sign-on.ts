// SPDX-License-Identifier: Apache-2.0
// Logs operators in through the OpenID Connect issuer, and authenticates its access tokens.
//
// A node keeps nothing about a login in progress. The caller holds a signed ticket, from which any node derives the state, nonce and PKCE
// verifier with the cluster's key (D-2300):
//
//   ticket := expiry in Unix ms '.' base64url(content) '.' base64url(HMAC-SHA256)
//   content := random bytes | device code | device code NUL seed of the PKCE verifier
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { OidcSettings } from '#base/config/section/oidc-schema'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { ServiceClient } from '#base/port/source-client'
import { PublishedKeys } from '#base/token/token-keys'
import { OUTCOME } from '#contract/client/audit'
import type { Caller, CredentialUse } from '#contract/http/route'
import type { LogRefusal, OperatorAccess } from '../operator/operator-access.ts'
import { AccessTokens } from './access-tokens.ts'
import { callerNameOf, type SsoCaller, ssoCaller } from './grants.ts'
import { type ClaimSource, identityOf, nameIn, type SsoIdentity } from './identity.ts'
import { type DeviceAuthorization, type DeviceWait, ISSUER_TIMEOUT_MS, IssuerClient, type LoginChecks } from './issuer-client.ts'

export interface SsoLogin {
  readonly caller: SsoCaller
  readonly token: string
  readonly expiresMs: number
}

export interface SsoDeps extends Pick<Ports, 'clock' | 'random' | 'hashing' | 'sources' | 'logger'> {
  readonly access: Pick<OperatorAccess, 'digest' | 'ofTenants' | 'openSsoSession' | 'recordLogin' | 'ssoSessions'>
  readonly logRefusal: LogRefusal
}

type Flow = 'code' | 'device'

const TICKET_LIFETIME_MS = 10 * 60_000
const TICKET_BYTES = 32
/** Anybody can start a login, so this bounds the requests that wait for the issuer. */
const STEPS_MAX = 32
const ANSWER_BYTES_MAX = 256 * 1024

export class SingleSignOn implements Component {
  readonly name = 'single sign-on'
  readonly #deps: SsoDeps
  readonly #http: ServiceClient
  readonly #issuer: IssuerClient
  readonly #keys: PublishedKeys
  readonly #accessTokens: AccessTokens
  #settings: OidcSettings
  #steps = 0

  constructor(settings: OidcSettings, deps: SsoDeps) {
    const { clock, sources } = deps
    const limits = { timeoutMs: ISSUER_TIMEOUT_MS, answerBytesMax: ANSWER_BYTES_MAX }
    this.#settings = settings
    this.#deps = deps
    this.#http = sources.http({ ...limits, connectionsMax: STEPS_MAX })
    this.#keys = new PublishedKeys({ issuer: settings.issuer }, ISSUER_TIMEOUT_MS, sources.http({ ...limits, connectionsMax: 1 }), clock)
    this.#accessTokens = new AccessTokens(settings, this.#keys, clock)
    this.#issuer = new IssuerClient(settings, this.#http, clock, this.#accessTokens)
  }

  /** Does not contact the issuer, so that the node starts without it. */
  async start(): Promise<void> {
    void this.#enforceRoles()
  }

  reload({ admin }: Config): void {
    this.#settings = admin.oidc
    void this.#enforceRoles()
  }

  async stop(): Promise<void> {
    this.#http.close()
    this.#keys.close()
  }

  get consoleUrl(): string {
    return this.#issuer.redirectUri
  }

  /** Returns the issuer's login page, and the ticket for `finishCode`. */
  startCode(address: string): Promise<{ readonly url: string; readonly ticket: string }> {
    return this.#step(address, async () => {
      const ticket = this.#ticketOf('code', this.#deps.random.bytes(TICKET_BYTES), this.#now() + TICKET_LIFETIME_MS)
      return { url: await this.#issuer.authorizationUrl(this.#checksOf(ticket)), ticket }
    })
  }

  /** `query` is the query string with which the issuer has sent the browser back. */
  async finishCode(ticket: string, query: string, address: string): Promise<SsoLogin> {
    const claims = await this.#step(address, () => {
      this.#contentOf('code', ticket)
      return this.#issuer.redeemCode(query, this.#checksOf(ticket))
    })
    return await this.#logIn(claims, address)
  }

  /** Returns the issuer's instructions for the person, and the ticket for `finishDevice`. */
  startDevice(address: string): Promise<{ readonly device: DeviceAuthorization; readonly ticket: string }> {
    return this.#step(address, async () => {
      const seed = this.#deps.random.bytes(TICKET_BYTES).toString('base64url')
      const { device, usesPkce } = await this.#issuer.startDevice(this.#checksOf(seed).verifier)
      const content = Buffer.from(usesPkce ? `${device.device_code}\0${seed}` : device.device_code)
      return { device, ticket: this.#ticketOf('device', content, this.#now() + Math.floor(device.expires_in * 1000)) }
    })
  }

  /** `tenant` becomes the session's default, unless the person is an operator of the cluster. */
  async finishDevice(ticket: string, address: string, tenant?: string): Promise<SsoLogin | DeviceWait> {
    const claims = await this.#step(address, () => {
      const [deviceCode = '', seed] = this.#contentOf('device', ticket).toString().split('\0')
      return this.#issuer.pollDevice(deviceCode, seed === undefined ? undefined : this.#checksOf(seed).verifier)
    })
    return typeof claims === 'string' ? claims : await this.#logIn(claims, address, tenant)
  }

  /** Undefined unless the token is a valid access token. Rejects with notPermitted if none of its groups has a role. */
  async identify(token: string, address: string, use: CredentialUse = {}): Promise<Caller | undefined> {
    const claims = await this.#accessTokens.verify(token)
    if (typeof claims !== 'string') return this.#authorize([{ origin: 'the access token', claims }], address, use).caller
    this.#deps.logRefusal({ clientId: undefined, address }, 'an access token for the admin API is refused', { reason: `it ${claims}` })
    return undefined
  }

  async #logIn(sources: readonly ClaimSource[], address: string, wanted?: string): Promise<SsoLogin> {
    const { access, logger } = this.#deps
    const { caller, grants, ...person } = this.#authorize(sources, address, { acceptsAnyTenant: wanted === undefined }, wanted)
    const { subject } = person
    const { role, tenant } = caller
    const idOf = (name: string | undefined) => (name === undefined ? undefined : access.ofTenants.tenants.named(name)?.id)
    const otherTenants = grants.flatMap((grant) => {
      const tenantId = idOf(grant.tenant)
      return tenantId === undefined || grant.tenant === tenant ? [] : { tenantId, role: grant.role }
    })
    const session = { ...person, role, tenantId: idOf(tenant), otherTenants, issuer: this.#settings.issuer, address }
    const { token, expiresMs } = await access.openSsoSession(session)
    logger.scope('audit').log('info', 'login', { operator: caller.name, subject, role, address })
    access.recordLogin({ actor: caller.name, login: 'sso', address, tenant }, OUTCOME.done, { subject, role })
    return { caller, token, expiresMs }
  }

  /** The default tenant is `wanted`, or else that of the first matching mapping. Throws notPermitted, and logs the refusal. */
  #authorize(
    sources: readonly ClaimSource[],
    address: string,
    use: CredentialUse,
    wanted?: string,
  ): SsoIdentity & { readonly caller: SsoCaller } {
    try {
      const identity = identityOf(sources, this.#settings)
      const { name, grants } = identity
      const defaultTenant = wanted ?? grants[0]?.tenant
      const caller = ssoCaller({ name, grants, defaultTenant }, address, use, this.#deps.access.ofTenants.tenants)
      if (caller !== undefined) return { ...identity, caller }
      const tenant = use.tenant ?? defaultTenant
      const isMapped = grants.some((grant) => grant.tenant === tenant)
      throw new PlatformError(
        ERROR_CODES.notPermitted,
        isMapped ? `the tenant '${tenant}' is suspended or does not exist` : `${name} has no role in the tenant '${tenant}'`,
      )
    } catch (error) {
      this.#logRefusal(error, callerNameOf(nameIn(sources, this.#settings)), address)
      throw error
    }
  }

  /** Never rejects. Nothing waits for it, because deleting sessions needs a quorum. */
  async #enforceRoles(): Promise<void> {
    const log = this.#deps.logger.scope('admin')
    try {
      const sessions = await this.#deps.access.ssoSessions.enforce(this.#settings.roles)
      if (sessions > 0) log.log('info', 'a change of admin.oidc.roles has ended SSO sessions', { sessions })
    } catch (error) {
      log.log('warn', 'SSO sessions that lost a role were not deleted: reload again', { error: messageOf(error) })
    }
  }

  /** Runs one exchange with the issuer. */
  async #step<T>(address: string, exchange: () => Promise<T>): Promise<T> {
    if (this.#steps >= STEPS_MAX) throw new PlatformError(ERROR_CODES.quotaExceeded, 'too many logins wait for the issuer: try again')
    this.#steps++
    try {
      return await exchange()
    } catch (error) {
      this.#logRefusal(error, '', address)
      throw error
    } finally {
      this.#steps--
    }
  }

  #logRefusal(error: unknown, operator: string, address: string): void {
    if (!isPlatformError(error)) return
    const { access, logRefusal } = this.#deps
    logRefusal({ clientId: undefined, address }, 'a login to the admin API is refused', { operator, login: 'sso', reason: error.message })
    access.recordLogin({ actor: operator, login: operator === '' ? 'none' : 'sso', address }, error.code.name)
  }

  #checksOf(seed: string): LoginChecks {
    const derive = (purpose: string): string => this.#deps.access.digest(purpose, seed).toString('base64url')
    return { state: derive('state'), nonce: derive('nonce'), verifier: derive('verifier') }
  }

  #ticketOf(flow: Flow, content: Buffer, expiresMs: number): string {
    const signed = `${expiresMs}.${content.toString('base64url')}`
    return `${signed}.${this.#deps.access.digest(flow, signed).toString('base64url')}`
  }

  /** Throws notAuthenticated unless the cluster has issued the ticket for this flow, and it has not expired. */
  #contentOf(flow: Flow, ticket: string): Buffer {
    const [expiry = '', encoded = ''] = ticket.split('.')
    const content = Buffer.from(encoded, 'base64url')
    const [given, expected] = [Buffer.from(ticket), Buffer.from(this.#ticketOf(flow, content, Number(expiry)))]
    if (given.length !== expected.length || !this.#deps.hashing.isEqual(given, expected))
      throw new PlatformError(ERROR_CODES.notAuthenticated, 'this login was not started on this cluster: start again')
    if (Number(expiry) <= this.#now()) throw new PlatformError(ERROR_CODES.notAuthenticated, 'the login took too long: start again')
    return content
  }

  #now(): number {
    return Math.floor(this.#deps.clock.realtime())
  }
}
