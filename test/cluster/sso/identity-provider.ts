// SPDX-License-Identifier: Apache-2.0
// A certified OpenID Connect issuer (oidc-provider) on loopback, with plain pages of its own that load nothing from elsewhere.
import assert from 'node:assert/strict'
import { generateKeyPairSync, type KeyObject } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { decodeJwt, type JWTPayload, SignJWT } from 'jose'
import { type Context, Provider } from 'oidc-provider'
import { freePort, type TestScope } from '../server-process.ts'

export const CLIENT_ID = 'robustmq'
export const CLIENT_SECRET = 'Secret4711~of+the/client'
const MANUAL_ISSUER = 'https://login.example/realms/plant'

/** The groups of each person and service. */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  ann: ['staff', 'ops'],
  bob: ['ops', 'mq-admins'],
  admin: ['staff'],
  eve: ['sales', '<b>guests</b>'],
  dana: ['developers'],
  press: ['machines'],
  lathe: ['machines'],
  kiosk: ['guests'],
  deployer: ['ops'],
}
const SERVICES = ['press', 'lathe', 'kiosk', 'deployer']

const page = (content: string): string => `<!doctype html><title>Issuer</title><link rel="icon" href="data:,">${content}`
const formPage = (context: Context, form: string, id: string): void => {
  context.body = page(`${form}<button form="op.${id}">Continue</button>`)
}

export class IdentityProvider {
  readonly url: string
  /** The lifetime of the next access tokens. */
  accessTokenSeconds = 600
  /** Replaces the ID token in responses of the token endpoint, to imitate a faulty issuer. */
  replaceIdToken: ((claims: JWTPayload) => Promise<string>) | undefined
  readonly #redirectUri: string
  readonly #server = createServer((request, response) => this.#handle(request, response))
  /** The first one signs. */
  readonly #keys: KeyObject[] = []
  #provider: Provider

  /** Does not listen until `start`. */
  static async plan(scope: TestScope, redirectUri = 'http://127.0.0.1/'): Promise<IdentityProvider> {
    const provider = new IdentityProvider(`http://127.0.0.1:${await freePort()}`, redirectUri)
    scope.after(() => provider.stop())
    return provider
  }

  private constructor(url: string, redirectUri: string) {
    this.url = url
    this.#redirectUri = redirectUri
    this.#provider = this.#withNewKey()
  }

  async start(): Promise<void> {
    await once(this.#server.listen(Number(new URL(this.url).port), '127.0.0.1'), 'listening')
  }

  stop(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  /** Signs with a new key from now on, and keeps publishing the old ones. */
  rotateKey(): void {
    this.#provider = this.#withNewKey()
  }

  /** The first TOML example of a manual page that names an issuer, with this one in its place. */
  exampleOf(manualPage: string): string {
    const text = readFileSync(new URL(`../../../../docs/${manualPage}`, import.meta.url), 'utf8')
    const example = [...text.matchAll(/```toml\n(.*?)```/gs)].find(([, toml]) => toml?.includes(MANUAL_ISSUER))?.[1]
    assert.ok(example !== undefined)
    return example.replace(MANUAL_ISSUER, this.url)
  }

  /** Obtains a JWT by the client credentials grant. */
  async accessToken(service: string, audience: string): Promise<string> {
    const body = new URLSearchParams({ grant_type: 'client_credentials', resource: `urn:${audience}` })
    const headers = { authorization: `Basic ${btoa(`${service}:secret`)}`, connection: 'close' }
    const reply = (await (await fetch(`${this.url}/token`, { method: 'POST', headers, body })).json()) as { access_token?: string }
    assert.ok(reply.access_token !== undefined, JSON.stringify(reply))
    return reply.access_token
  }

  /** Signs any claims, by default with the issuer's current key. */
  sign(claims: JWTPayload, key = this.#keys[0] as KeyObject): Promise<string> {
    return new SignJWT(claims).setProtectedHeader({ alg: 'RS256', kid: `key-${this.#keys.length}` }).sign(key)
  }

  /** Logs in like a browser, and returns the query string with which the issuer sends the person back. */
  async authorize(authorizationUrl: string, person: string): Promise<string> {
    const cookies = new Map<string, string>()
    let url = new URL(authorizationUrl)
    while (url.origin === this.url) {
      if (url.pathname.startsWith('/interaction/')) url.searchParams.set('person', person)
      const cookie = [...cookies].map((pair) => pair.join('=')).join('; ')
      const response = await fetch(url, { redirect: 'manual', headers: { cookie, connection: 'close' } })
      for (const [, name = '', value = ''] of response.headers.getSetCookie().map((line) => /^([^=]+)=([^;]*)/.exec(line) ?? []))
        cookies.set(name, value)
      url = new URL(response.headers.get('location') ?? assert.fail(await response.text()), url)
    }
    assert.equal(url.origin + url.pathname, this.#redirectUri)
    return url.search
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    const { pathname, searchParams } = new URL(request.url ?? '', this.url)
    const person = searchParams.get('person')
    if (!pathname.startsWith('/interaction/')) this.#provider.callback()(request, response)
    else if (person !== null) void this.#logIn(request, response, person)
    else response.writeHead(200, { 'content-type': 'text/html' }).end(page('<form><label>Person <input name="person"></label></form>'))
  }

  /** An unknown person declines. */
  async #logIn(request: IncomingMessage, response: ServerResponse, person: string): Promise<void> {
    if (GROUPS[person] === undefined) return await this.#provider.interactionFinished(request, response, { error: 'access_denied' })
    const accountId = `id-of-${person}`
    const grant = new this.#provider.Grant({ accountId, clientId: CLIENT_ID })
    grant.addOIDCScope('openid profile')
    await this.#provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } })
  }

  #withNewKey(): Provider {
    this.#keys.unshift(generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey)
    const keys = this.#keys.map((key, at) => ({ ...key.export({ format: 'jwk' }), kid: `key-${this.#keys.length - at}` }))
    const provider = new Provider(this.url, { ...this.#configuration(), jwks: { keys } })
    provider.use(async (context, next) => {
      await next()
      const body = context.body as { id_token?: string }
      if (context.path === '/token' && body.id_token !== undefined && this.replaceIdToken !== undefined)
        body.id_token = await this.replaceIdToken(decodeJwt(body.id_token))
    })
    return provider
  }

  #configuration(): object {
    const grants = ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code']
    const service = { client_secret: 'secret', grant_types: ['client_credentials'], response_types: [] }
    const lifetimes = ['AccessToken', 'DeviceCode', 'Grant', 'IdToken', 'Interaction', 'Session'].map((kind) => [kind, 600])
    return {
      clients: [
        { client_id: CLIENT_ID, client_secret: CLIENT_SECRET, grant_types: grants, redirect_uris: [this.#redirectUri] },
        ...SERVICES.map((name) => ({ ...service, client_id: name })),
      ],
      cookies: { keys: ['a key for the tests'] },
      pkce: { required: () => true },
      ttl: { ...Object.fromEntries(lifetimes), ClientCredentials: () => this.accessTokenSeconds },
      // The ID token has only `sub`, so these come from the userinfo endpoint.
      claims: { profile: ['preferred_username', 'realm_access'] },
      findAccount: (_: Context, accountId: string) => {
        const person = accountId.replace('id-of-', '')
        return { accountId, claims: () => ({ sub: accountId, preferred_username: person, realm_access: { roles: GROUPS[person] } }) }
      },
      extraTokenClaims: (_: Context, { clientId }: { clientId: string }) => ({ realm_access: { roles: GROUPS[clientId] } }),
      renderError: (context: Context, error: object) => {
        context.body = JSON.stringify(error)
      },
      features: {
        devInteractions: { enabled: false },
        rpInitiatedLogout: { enabled: false },
        clientCredentials: { enabled: true },
        resourceIndicators: {
          getResourceServerInfo: (_: Context, resource: string) => ({
            scope: '',
            audience: resource.slice('urn:'.length),
            accessTokenFormat: 'jwt',
          }),
        },
        deviceFlow: {
          enabled: true,
          userCodeInputSource: (context: Context, form: string) => formPage(context, form, 'deviceInputForm'),
          userCodeConfirmSource: (context: Context, form: string) => formPage(context, form, 'deviceConfirmForm'),
          successSource: (context: Context) => {
            context.body = page('The device is signed in.')
          },
        },
      },
    }
  }
}
