// SPDX-License-Identifier: Apache-2.0
// Logs operators in through the OpenID Connect issuer, and authenticates its access tokens.
//
// A node keeps nothing about a login in progress. The caller holds a signed ticket, from which any node derives the state, nonce and PKCE
// verifier with the cluster's key (D-2300):
//
//   ticket := expiry in Unix ms '.' base64url(random bytes, or the device code) '.' base64url(HMAC-SHA256)
import type { Component } from '#base/component'
import type { OidcSettings } from '#base/config/section/oidc-schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { ServiceClient } from '#base/port/source-client'
import { PublishedKeys } from '#base/token/token-keys'
import { OUTCOME } from '#contract/client/audit'
import type { Caller } from '#contract/http/route'
import type { LogRefusal, OperatorAccess } from '../operator/operator-access.ts'
import { AccessTokens } from './access-tokens.ts'
import { type Claims, callerNameOf, identityOf, nameIn, type SsoIdentity, ssoCaller } from './identity.ts'
import { type DeviceAuthorization, type DeviceWait, ISSUER_TIMEOUT_MS, IssuerClient, type LoginChecks } from './issuer-client.ts'

export interface SsoLogin {
  readonly caller: Caller & Pick<SsoIdentity, 'role'>
  readonly token: string
  readonly expiresMs: number
}

export interface SsoDeps extends Pick<Ports, 'clock' | 'random' | 'hashing' | 'sources' | 'logger'> {
  readonly access: Pick<OperatorAccess, 'digest' | 'ofTenants' | 'openSsoSession' | 'recordLogin'>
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
  readonly #settings: OidcSettings
  readonly #deps: SsoDeps
  readonly #http: ServiceClient
  readonly #issuer: IssuerClient
  readonly #keys: PublishedKeys
  readonly #accessTokens: AccessTokens
  #steps = 0

  constructor(settings: OidcSettings, deps: SsoDeps) {
    const { clock, sources } = deps
    const limits = { timeoutMs: ISSUER_TIMEOUT_MS, answerBytesMax: ANSWER_BYTES_MAX }
    this.#settings = settings
    this.#deps = deps
    this.#http = sources.http({ ...limits, connectionsMax: STEPS_MAX })
    this.#issuer = new IssuerClient(settings, this.#http, clock)
    this.#keys = new PublishedKeys({ issuer: settings.issuer }, ISSUER_TIMEOUT_MS, sources.http({ ...limits, connectionsMax: 1 }), clock)
    this.#accessTokens = new AccessTokens(settings, this.#keys, clock)
  }

  /** Does not contact the issuer, so that the node starts without it. */
  async start(): Promise<void> {}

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
      const device = await this.#issuer.startDevice()
      return {
        device,
        ticket: this.#ticketOf('device', Buffer.from(device.device_code), this.#now() + Math.floor(device.expires_in * 1000)),
      }
    })
  }

  async finishDevice(ticket: string, address: string): Promise<SsoLogin | DeviceWait> {
    const claims = await this.#step(address, () => this.#issuer.pollDevice(this.#contentOf('device', ticket).toString()))
    return typeof claims === 'string' ? claims : await this.#logIn(claims, address)
  }

  /** Undefined unless the token is a valid access token. Rejects with notPermitted if none of its groups has a role. */
  async identify(token: string, address: string): Promise<Caller | undefined> {
    const claims = await this.#accessTokens.verify(token)
    if (typeof claims !== 'string') return ssoCaller(this.#identityOf(claims, address), address)
    this.#deps.logRefusal({ clientId: undefined, address }, 'an access token for the admin API is refused', { reason: `it ${claims}` })
    return undefined
  }

  async #logIn(claims: Claims, address: string): Promise<SsoLogin> {
    const { access, logger } = this.#deps
    const identity = this.#identityOf(claims, address)
    const { tenant: _, ...person } = identity
    const { token, expiresMs } = await access.openSsoSession({ ...person, issuer: this.#settings.issuer, address })
    const { subject, role, tenant } = identity
    const caller = { ...ssoCaller(identity, address), role }
    logger.scope('audit').log('info', 'login', { operator: caller.name, subject, role, address })
    access.recordLogin({ actor: caller.name, login: 'sso', address, tenant }, OUTCOME.done, { subject, role })
    return { caller, token, expiresMs }
  }

  #identityOf(claims: Claims, address: string): SsoIdentity & { readonly tenantId?: number } {
    try {
      const identity = identityOf(claims, this.#settings)
      if (identity.tenant === undefined) return identity
      const tenant = this.#deps.access.ofTenants.tenants.named(identity.tenant)
      if (tenant?.state === 'active') return { ...identity, tenantId: tenant.id }
      throw new PlatformError(ERROR_CODES.notPermitted, `the tenant '${identity.tenant}' is suspended or does not exist`)
    } catch (error) {
      this.#logRefusal(error, callerNameOf(nameIn(claims, this.#settings)), address)
      throw error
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

  #checksOf(ticket: string): LoginChecks {
    const derive = (purpose: string): string => this.#deps.access.digest(purpose, ticket).toString('base64url')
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
