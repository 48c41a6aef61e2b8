// SPDX-License-Identifier: Apache-2.0
// The node as an OpenID Connect client of its issuer: the code flow with PKCE, and the device flow (RFC 8628). openid-client, loaded with
// the first login, validates the protocol; its requests go through the HTTP port.
//
// Methods reject with notAuthenticated if the issuer refuses the login or its answer fails a check, and with unreachable if the issuer is
// down or cannot be discovered.
import type * as Oidc from 'openid-client'
import type { OidcSettings } from '#base/config/section/oidc-schema'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { HttpClient } from '#base/port/http'
import { type Redact, redactor } from '#base/secret/redaction'
import { isJsonObject } from '#base/text/json'
import { isSecureUrl } from '#base/token/issuer-url'
import { TOO_MANY_REQUESTS } from '#base/token/request-json'
import type { AccessTokens } from './access-tokens.ts'
import { type ClaimSource, sourceOf } from './identity.ts'

/** The values that bind the issuer's answer to the browser that started the login. */
export interface LoginChecks {
  readonly state: string
  readonly nonce: string
  readonly verifier: string
}

export type DeviceAuthorization = Oidc.DeviceAuthorizationResponse

/** The person has not decided yet. 'slow-down' also asks for a longer interval between polls. */
export type DeviceWait = 'pending' | 'slow-down'

/** A client that is registered at the issuer. A public one has the secret ''. */
interface Registration {
  readonly id: string
  readonly secret: string
}

type Library = typeof Oidc
type Tokens = Oidc.TokenEndpointResponse & Oidc.TokenEndpointResponseHelpers

export const ISSUER_TIMEOUT_MS = 10_000
const METADATA_AGE_MS_MAX = 5 * 60_000
const DEVICE_GRANT = 'urn:ietf:params:oauth:grant-type:device_code'
const DEVICE_WAITS: Readonly<Record<string, DeviceWait>> = { authorization_pending: 'pending', slow_down: 'slow-down' }
const REASON_LENGTH_MAX = 400
const CLIENT_ERRORS: readonly string[] = ['invalid_client', 'unauthorized_client']
const DEVICE_CLIENT_ADVICE = '; admin.oidc.device_client_id must name a client that may use the device flow'

export class IssuerClient {
  readonly #settings: OidcSettings
  readonly #http: HttpClient
  readonly #clock: Clock
  readonly #redact: Redact
  readonly #accessTokens: Pick<AccessTokens, 'ofLogin'>
  readonly #browser: Registration
  readonly #device: Registration
  #metadata: { readonly value: Promise<Oidc.ServerMetadata>; readonly atMs: number } | undefined

  constructor(settings: OidcSettings, http: HttpClient, clock: Clock, accessTokens: Pick<AccessTokens, 'ofLogin'>) {
    const { clientId, clientSecret, deviceClientId, deviceClientSecret } = settings
    this.#settings = settings
    this.#http = http
    this.#clock = clock
    this.#redact = redactor([clientSecret, deviceClientSecret])
    this.#accessTokens = accessTokens
    this.#browser = { id: clientId, secret: clientSecret }
    this.#device = deviceClientId === '' ? this.#browser : { id: deviceClientId, secret: deviceClientSecret }
  }

  /** The console, to which the issuer sends the browser back. */
  get redirectUri(): string {
    return new URL(this.#settings.publicUrl.replace(/\/*$/, '/')).href
  }

  authorizationUrl({ state, nonce, verifier }: LoginChecks): Promise<string> {
    return this.#use('browser', async (oidc, client) => {
      const { href } = oidc.buildAuthorizationUrl(client, {
        redirect_uri: this.redirectUri,
        scope: this.#scope,
        state,
        nonce,
        ...(await challengeOf(oidc, verifier)),
      })
      return requireSecure(href)
    })
  }

  /** `query` is the query string that the issuer has appended to the redirect URI. */
  redeemCode(query: string, { state, nonce, verifier }: LoginChecks): Promise<readonly ClaimSource[]> {
    return this.#use('browser', async (oidc, client) => {
      const url = new URL(this.redirectUri)
      url.search = query
      const checks = { expectedState: state, expectedNonce: nonce, pkceCodeVerifier: verifier, idTokenExpected: true }
      return await this.#claimsOf(oidc, client, await oidc.authorizationCodeGrant(client, url, checks))
    })
  }

  /** RFC 8628 has no PKCE, so `verifier` is used only if the issuer refuses the request without it (D-2960). */
  startDevice(verifier: string): Promise<{ readonly device: DeviceAuthorization; readonly usesPkce: boolean }> {
    return this.#use('device', async (oidc, client) => {
      if (client.serverMetadata().device_authorization_endpoint === undefined)
        throw new PlatformError(ERROR_CODES.configInvalid, 'the issuer does not offer the device flow (RFC 8628)')
      client[oidc.customFetch] = async (...request) => withVerificationUri(await this.#fetch(...request))
      const start = (parameters = {}) => oidc.initiateDeviceAuthorization(client, { scope: this.#scope, ...parameters })
      try {
        return { device: await start(), usesPkce: false }
      } catch (error) {
        if (!(error instanceof oidc.ResponseBodyError && error.error === 'invalid_request')) throw error
        return { device: await start(await challengeOf(oidc, verifier)), usesPkce: true }
      }
    })
  }

  /** Asks once. The library's own polling would tie a login to one node and one open request. */
  pollDevice(deviceCode: string, verifier: string | undefined): Promise<readonly ClaimSource[] | DeviceWait> {
    const parameters = { device_code: deviceCode, ...(verifier !== undefined && { code_verifier: verifier }) }
    return this.#use('device', async (oidc, client) => {
      try {
        return await this.#claimsOf(oidc, client, await oidc.genericGrantRequest(client, DEVICE_GRANT, parameters))
      } catch (error) {
        const wait =
          error instanceof oidc.ResponseBodyError && Object.hasOwn(DEVICE_WAITS, error.error) ? DEVICE_WAITS[error.error] : undefined
        if (wait === undefined) throw error
        return wait
      }
    })
  }

  get #scope(): string {
    return [...new Set(['openid', ...this.#settings.scopes])].join(' ')
  }

  async #claimsOf(oidc: Library, client: Oidc.Configuration, tokens: Tokens): Promise<readonly ClaimSource[]> {
    const claims = tokens.claims()
    if (claims === undefined) throw new PlatformError(ERROR_CODES.notAuthenticated, 'the issuer sent no ID token')
    const { groupsClaim, nameClaim } = this.#settings
    const sources: ClaimSource[] = [{ origin: 'the ID token', claims }]
    const lacks = (claim: string): boolean => sourceOf(sources, claim) === undefined
    if ((lacks(groupsClaim) || lacks(nameClaim)) && client.serverMetadata().userinfo_endpoint !== undefined) {
      try {
        sources.push({ origin: 'userinfo', claims: await oidc.fetchUserInfo(client, tokens.access_token, claims.sub) })
      } catch (error) {
        // The subject can stand in for the name.
        if (lacks(groupsClaim)) throw error
      }
    }
    if (!lacks(groupsClaim)) return sources
    const more = await this.#accessTokens.ofLogin(tokens.access_token, client.clientMetadata().client_id, claims.sub)
    return more === undefined ? sources : [...sources, { origin: 'the access token', claims: more }]
  }

  /** Each step has a configuration of its own. A shared one would keep the issuer's keys, and refuse a new key for a minute. */
  async #use<T>(flow: 'browser' | 'device', step: (oidc: Library, client: Oidc.Configuration) => Promise<T>): Promise<T> {
    const oidc = await import('openid-client')
    const { id, secret } = flow === 'browser' ? this.#browser : this.#device
    const withSecret = this.#settings.clientAuth === 'post' ? oidc.ClientSecretPost : basicAuth
    const client = new oidc.Configuration(await this.#discover(oidc), id, {}, secret === '' ? oidc.None() : withSecret(secret))
    client[oidc.customFetch] = this.#fetch
    // The library would refuse http on loopback too. `#fetch` refuses it elsewhere.
    oidc.allowInsecureRequests(client)
    // By default the library trusts TLS and does not verify the ID token's signature.
    oidc.enableNonRepudiationChecks(client)
    try {
      return await step(oidc, client)
    } catch (error) {
      const isClientRefused = error instanceof oidc.ResponseBodyError && CLIENT_ERRORS.includes(error.error)
      const advice = flow === 'device' && isClientRefused ? DEVICE_CLIENT_ADVICE : ''
      throw ownErrorIn(error) ?? new PlatformError(ERROR_CODES.notAuthenticated, `single sign-on failed: ${this.#reasonOf(error)}${advice}`)
    }
  }

  /** Concurrent logins share one request, and a failure is not kept. */
  #discover(oidc: Library): Promise<Oidc.ServerMetadata> {
    const atMs = this.#clock.monotonic()
    if (this.#metadata !== undefined && atMs - this.#metadata.atMs < METADATA_AGE_MS_MAX) return this.#metadata.value
    const { issuer, clientId } = this.#settings
    const options = { [oidc.customFetch]: this.#fetch, execute: [oidc.allowInsecureRequests] }
    const value = oidc
      .discovery(new URL(issuer), clientId, undefined, undefined, options)
      .then((discovered) => {
        const metadata = discovered.serverMetadata()
        // The library is more lenient, but access tokens are compared with the configured text.
        if (metadata.issuer === issuer) return metadata
        throw new Error(`it calls itself ${JSON.stringify(metadata.issuer)}`)
      })
      .catch((error: unknown) => {
        this.#metadata = undefined
        throw (
          ownErrorIn(error) ??
          new PlatformError(ERROR_CODES.unreachable, `the issuer ${issuer} cannot be discovered: ${this.#reasonOf(error)}`)
        )
      })
    this.#metadata = { value, atMs }
    return value
  }

  readonly #fetch: Oidc.CustomFetch = async (url, { method, headers, body }) => {
    const { origin } = new URL(requireSecure(url))
    const outcome = await this.#http.send({ method, url, headers, body: body?.toString(), timeoutMs: ISSUER_TIMEOUT_MS })
    if (outcome.kind === 'failed')
      throw new PlatformError(ERROR_CODES.unreachable, `no answer from the issuer at ${origin}: ${outcome.reason}`)
    const { status, contentType } = outcome
    if (status >= 500 || status === TOO_MANY_REQUESTS)
      throw new PlatformError(ERROR_CODES.unreachable, `the issuer at ${origin} answered ${status}`)
    return new Response(outcome.body || null, { status, headers: { 'content-type': contentType } })
  }

  /** The library wraps the check that failed in a general error. */
  #reasonOf(thrown: unknown): string {
    const { message, cause, error, error_description: description } = thrown as Error & Partial<Oidc.ResponseBodyError>
    const { expected, body } = (cause ?? {}) as { readonly expected?: unknown; readonly body?: { readonly issuer?: unknown } }
    let reason = cause instanceof Error ? cause.message : message
    if (typeof error === 'string') reason = `the issuer answered ${error}${typeof description === 'string' ? ` (${description})` : ''}`
    else if (cause instanceof Response) reason = `${message} (status ${cause.status})`
    else if (expected !== undefined && body?.issuer !== undefined) reason = `it calls itself ${JSON.stringify(body.issuer)}`
    return this.#redact(reason).slice(0, REASON_LENGTH_MAX)
  }
}

const challengeOf = async (oidc: Library, verifier: string) => ({
  code_challenge: await oidc.calculatePKCECodeChallenge(verifier),
  code_challenge_method: 'S256',
})

/** The library's version also escapes '-', '.' and '_', which fails at issuers that compare the credentials undecoded. */
const basicAuth =
  (secret: string): Oidc.ClientAuth =>
  (_server, { client_id: id }, _body, headers) =>
    headers.set('authorization', `Basic ${btoa(`${encodeURIComponent(id)}:${encodeURIComponent(secret)}`)}`)

/** Google calls the page verification_url. */
async function withVerificationUri(response: Response): Promise<Response> {
  const body: unknown = await response.clone().json().catch(ignoreFailure)
  return response.status === 200 && isJsonObject(body) ? Response.json({ verification_uri: body['verification_url'], ...body }) : response
}

function requireSecure(url: string): string {
  if (isSecureUrl(url)) return url
  throw new PlatformError(ERROR_CODES.unreachable, `the issuer names an endpoint without TLS, at ${new URL(url).origin}`)
}

/** Finds an error of ours, which the library wraps if `#fetch` threw it. */
function ownErrorIn(error: unknown): PlatformError | undefined {
  if (isPlatformError(error)) return error
  return error instanceof Error ? ownErrorIn(error.cause) : undefined
}
