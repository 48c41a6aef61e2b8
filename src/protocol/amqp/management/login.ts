// SPDX-License-Identifier: Apache-2.0
// Authenticates one request. A user logs in as over AMQP, with the same sources, throttle and bans, and has a scope until it is answered.
import { isLoopback, unmapped } from '#base/address'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { SaslLogin } from '#broker'
import type { HttpPeer, OperatorLogins } from '#contract/http/management'
import { type AmqpContext, PROTOCOL_NAME } from '../context.ts'
import { type Caller, operatorCaller, userCaller } from './caller.ts'
import { loginFailed, Refusal } from './reply.ts'

interface Credentials {
  readonly userName: string
  readonly password: Buffer
}

const COLON = 0x3a
const JWT = /^[\w-]+\.[\w-]+\.[\w-]+$/
const WRONG = 'wrong user name or password'

export class RequestLogin {
  readonly #context: AmqpContext
  readonly #operators: OperatorLogins
  readonly #address: string
  readonly #sasl: SaslLogin
  readonly #isPrivate: boolean

  constructor(context: AmqpContext, operators: OperatorLogins, peer: HttpPeer) {
    const address = unmapped(peer.address)
    this.#context = context
    this.#operators = operators
    this.#address = address
    this.#isPrivate = peer.isTls || isLoopback(address) || context.config().amqp.plainWithoutTls
    this.#sasl = new SaslLogin(
      {
        scopes: context.shared.scopes,
        protocol: PROTOCOL_NAME,
        admission: DEFAULT_ADMISSION,
        allowsPlaintextSecrets: () => this.#isPrivate,
        isPerRequest: true,
      },
      { address, isTls: peer.isTls, certificate: undefined, reauthorize: () => {} },
    )
  }

  /** Rejects with a Refusal, or with a PlatformError if another attempt may succeed. */
  async authenticate(authorization: string | undefined): Promise<Caller> {
    // No challenge, which would invite the client to send its password.
    if (!this.#isPrivate) throw new Refusal(403, 'forbidden', 'passwords need TLS (amqp.plain_without_tls): use amqp.management_tls_port')
    if (authorization === undefined)
      throw new Refusal(401, 'not_authorized', 'send a user or an operator by HTTP Basic', {
        headers: { 'www-authenticate': 'Basic realm="RabbitMQ Management"' },
      })
    const known = await this.#operators.recall(authorization, this.#address)
    if (known !== undefined) return operatorCaller(known)
    const credentials = this.#credentialsOf(authorization)
    if (credentials === undefined) throw this.#refusal(undefined, 'the credentials are invalid or have expired')
    const { userName } = credentials
    if (!this.#operators.has(userName)) return await this.#logIn(credentials)
    // An operator's password must neither reach an external source of users nor pass as that of an anonymous client.
    if (this.#context.shared.scopes.security.isUser({ userName, source: 'users' })) {
      const user = await this.#logIn(credentials).catch((error: unknown) => (error instanceof Refusal ? undefined : Promise.reject(error)))
      if (user !== undefined) return user
    }
    const operator = await this.#operators.identify(authorization, this.#address)
    if (operator === undefined) throw loginFailed(WRONG)
    return operatorCaller(operator)
  }

  close(): void {
    this.#sasl.close()
  }

  async #logIn(credentials: Credentials): Promise<Caller> {
    const outcome = await this.#sasl.check({ ...credentials, onBehalfOf: '' }, '')
    const { scope, name = '' } = this.#sasl
    if (scope !== undefined) return userCaller(scope, name)
    const why = outcome.kind === 'refused' ? outcome.why : WRONG
    if (outcome.kind === 'refused' && outcome.isRetriable === true) throw new PlatformError(ERROR_CODES.notReady, why)
    throw this.#refusal(credentials.userName, why)
  }

  #credentialsOf(authorization: string): Credentials | undefined {
    const [, scheme = '', value = ''] = /^(\w+) +(\S+)$/.exec(authorization.trim()) ?? []
    if (scheme.toLowerCase() === 'bearer' && JWT.test(value) && this.#context.shared.scopes.security.takesTokens(DEFAULT_ADMISSION))
      return { userName: '', password: Buffer.from(value) }
    const bytes = Buffer.from(value, 'base64')
    const colon = bytes.indexOf(COLON)
    if (scheme.toLowerCase() !== 'basic' || colon === -1) return undefined
    return { userName: bytes.toString('utf8', 0, colon), password: bytes.subarray(colon + 1) }
  }

  #refusal(userName: string | undefined, reason: string): Refusal {
    const client = { clientId: undefined, address: this.#address }
    this.#context.shared.observers.refusals.refused(client, 'a login to the management API is refused', {
      user: userName?.slice(0, 256),
      reason,
    })
    return loginFailed(reason)
  }
}
