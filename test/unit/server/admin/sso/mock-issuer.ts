// SPDX-License-Identifier: Apache-2.0
// An issuer behind the HTTP port, which logs one person in without asking. A profile holds what differs between real issuers.
import assert from 'node:assert/strict'
import { createHash, generateKeyPairSync } from 'node:crypto'
import { SignJWT } from 'jose'
import type { HttpOutcome } from '#base/port/http'
import type { SingleSignOn } from '#server'
import { answer, type IssuerRequest } from './memory-cluster.ts'

export interface Profile {
  readonly url: string
  /** 'id:secret' of the client that may use the flow. HTTP Basic credentials are compared undecoded. */
  readonly browser: string
  readonly device: string
  /** Otherwise a verifier in the device flow is refused. */
  readonly requiresDevicePkce?: boolean
  readonly pageMember?: string
  readonly pendingStatus?: number
  /** The scopes without which the ID token has only its standard claims. */
  readonly scopes?: readonly string[]
  readonly idToken: object
  readonly userinfo?: object
  /** The claims of a login's access token, which is opaque without them. */
  readonly accessToken?: object
}

export const newKeys = () => generateKeyPairSync('ec', { namedCurve: 'P-256' })

export class MockIssuer {
  profile: Profile
  readonly #keys = newKeys()
  accessTokenKey = this.#keys.privateKey
  /** The parameters with which the current login began. */
  #started = new URLSearchParams()
  #isPending = false

  constructor(profile: Profile) {
    this.profile = profile
  }

  sign(claims: object, key = this.#keys.privateKey): Promise<string> {
    const standard = { iss: this.profile.url, sub: 'id-1', exp: 2 ** 32 }
    return new SignJWT({ ...standard, ...claims }).setProtectedHeader({ alg: 'ES256', typ: 'JWT' }).setIssuedAt().sign(key)
  }

  async browserLogin(sso: SingleSignOn) {
    const { url, ticket } = await sso.startCode('')
    this.#started = new URL(url).searchParams
    return await sso.finishCode(ticket, `code=c&state=${this.#started.get('state')}`, '')
  }

  async deviceLogin(first: SingleSignOn, last: SingleSignOn, tenant?: string) {
    const { device, ticket } = await first.startDevice('')
    assert.equal(device.verification_uri, 'https://login.example/confirm')
    assert.equal(await first.finishDevice(ticket, '', tenant), 'pending')
    const login = await last.finishDevice(ticket, '', tenant)
    assert.ok(typeof login !== 'string')
    return login
  }

  readonly respond = async ({ url, headers, body }: IssuerRequest): Promise<HttpOutcome> => {
    const endpoint = url.split('/').at(-1)
    if (endpoint === 'openid-configuration') return this.#metadata()
    if (endpoint === 'keys') return answer({ keys: [this.#keys.publicKey.export({ format: 'jwk' })] })
    if (endpoint === 'userinfo') return answer({ sub: 'id-1', ...this.profile.userinfo })
    const form = new URLSearchParams(String(body))
    const basic = headers['authorization']?.slice('Basic '.length)
    const client = basic === undefined ? `${form.get('client_id')}:${form.get('client_secret') ?? ''}` : atob(basic)
    if (client !== (form.has('code') ? this.profile.browser : this.profile.device)) return answer({ error: 'invalid_client' }, 401)
    return endpoint === 'token' ? await this.#tokens(form) : this.#startDevice(form)
  }

  #metadata(): HttpOutcome {
    const names = ['authorization', 'device_authorization', 'token', 'userinfo']
    return answer({
      ...Object.fromEntries(names.map((name) => [`${name}_endpoint`, `https://login.example/${name}`])),
      issuer: this.profile.url,
      jwks_uri: 'https://login.example/keys',
      id_token_signing_alg_values_supported: ['ES256'],
    })
  }

  #startDevice(form: URLSearchParams): HttpOutcome {
    const { requiresDevicePkce = false, pageMember = 'verification_uri' } = this.profile
    if (!requiresDevicePkce) form.delete('code_challenge')
    else if (!form.has('code_challenge')) return answer({ error: 'invalid_request' }, 400)
    this.#started = form
    this.#isPending = true
    return answer({ device_code: 'd', user_code: 'U', expires_in: 600, [pageMember]: 'https://login.example/confirm' })
  }

  async #tokens(form: URLSearchParams): Promise<HttpOutcome> {
    const { pendingStatus = 400, scopes = [], idToken, accessToken } = this.profile
    if (this.#isPending) {
      this.#isPending = false
      return answer({ error: 'authorization_pending' }, pendingStatus)
    }
    const { client_id: client, code_challenge: challenge, nonce, scope = '' } = Object.fromEntries(this.#started)
    const verifier = form.get('code_verifier') ?? undefined
    if ((verifier && createHash('sha256').update(verifier).digest('base64url')) !== challenge)
      return answer({ error: 'invalid_grant' }, 400)
    return answer({
      token_type: 'Bearer',
      id_token: await this.sign({ aud: client, nonce, ...(scopes.every((name) => scope.split(' ').includes(name)) && idToken) }),
      access_token: accessToken === undefined ? 'opaque' : await this.sign({ azp: client, ...accessToken }, this.accessTokenKey),
    })
  }
}
