// SPDX-License-Identifier: Apache-2.0
// AMQP's authentication mechanisms, on top of the broker's SASL login.
import { hostOf, unmapped } from '#base/address'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import type { Channel, ClientCertificate } from '#base/port/network'
import { looksLikeToken } from '#base/token/token'
import { type HandOverFailure, SaslLogin, type SaslPeer, type ScopeClient, type Security, TENANT_UNAVAILABLE } from '#broker'
import { AmqpError } from '../codec/amqp-error.ts'
import { decodeTable, stringOf } from '../codec/field-table.ts'
import { type AmqpContext, PROTOCOL_NAME } from '../context.ts'

type LoginClient = Required<Pick<ScopeClient, 'reauthorize' | 'chargeValidation'>>
type MoveTo = (tenant: string) => Promise<HandOverFailure | undefined> | undefined

export class Login implements SaslPeer {
  readonly address: string
  readonly isTls: boolean
  readonly certificate: ClientCertificate | undefined
  readonly sasl: SaslLogin
  readonly #security: Security
  readonly #client: LoginClient

  constructor({ shared: { scopes }, config }: AmqpContext, socket: Channel, client: LoginClient) {
    this.address = unmapped(hostOf(socket.remote))
    this.isTls = socket.transport === 'tls'
    this.certificate = socket.certificate
    this.#security = scopes.security
    this.#client = client
    this.sasl = new SaslLogin(
      {
        scopes,
        protocol: PROTOCOL_NAME,
        admission: DEFAULT_ADMISSION,
        allowsPlaintextSecrets: () => config().amqp.plainWithoutTls,
        isPerRequest: false,
      },
      this,
    )
  }

  get mechanisms(): readonly string[] {
    return [
      ...(this.sasl.mechanisms.includes('PLAIN') ? ['PLAIN', 'AMQPLAIN'] : []),
      ...(this.#security.accountOf(this.certificate, DEFAULT_ADMISSION) === undefined ? [] : ['EXTERNAL']),
      ...(this.#security.allowsAnonymous(DEFAULT_ADMISSION) ? ['ANONYMOUS'] : []),
    ]
  }

  reauthorize(): void {
    this.#client.reauthorize()
  }

  chargeValidation(elapsedMs: number): void {
    this.#client.chargeValidation(elapsedMs)
  }

  /**
   * Rejects with ACCESS_REFUSED, or with CONNECTION_FORCED if the cause is temporary, since clients give up after a 403. If the response
   * names another tenant, `moveTo` hands the connection over instead.
   */
  async authenticate(mechanism: string, response: Buffer, clientId: string, moveTo: MoveTo): Promise<void> {
    const refuse = (why: string, isRetriable = false): AmqpError =>
      new AmqpError(
        isRetriable ? 'CONNECTION_FORCED' : 'ACCESS_REFUSED',
        `Login was refused using authentication mechanism ${mechanism}: ${why}`,
      )
    const hasPassword = mechanism === 'PLAIN' || mechanism === 'AMQPLAIN'
    if (!this.mechanisms.includes(mechanism))
      throw refuse(hasPassword ? 'passwords need TLS (amqp.plain_without_tls)' : `use one of ${this.mechanisms.join(', ')}`)
    if (hasPassword) this.sasl.select('PLAIN', clientId)
    const message = mechanism === 'AMQPLAIN' ? fromAmqPlain(response) : response
    const tenant = this.sasl.otherTenantOf(message)
    if (tenant !== undefined) {
      const failure = await moveTo(tenant)
      if (failure === undefined) return
      if (failure === 'unavailable') throw refuse(TENANT_UNAVAILABLE, true)
    }
    const outcome = hasPassword ? await this.sasl.respond(message) : this.sasl.admit(clientId)
    if (outcome?.kind !== 'refused') return
    throw outcome.isOverQuota === true ? new AmqpError('NOT_ALLOWED', outcome.why) : refuse(outcome.why, outcome.isRetriable)
  }

  /** Renews a token, even one that never expires. Other logins ignore the secret, as in RabbitMQ. */
  async updateSecret(secret: Buffer, clientId: string): Promise<void> {
    const isToken = this.sasl.authorizedScope?.access.account?.outside !== undefined && looksLikeToken(secret)
    if (!isToken && this.sasl.expiresAtMs === Number.POSITIVE_INFINITY) return
    if (this.sasl.isExchanging) throw new AmqpError('COMMAND_INVALID', 'the previous connection.update-secret is still in progress')
    this.sasl.select('PLAIN', clientId)
    const outcome = await this.sasl.respond(plainResponse(this.sasl.name ?? '', secret))
    if (outcome.kind === 'refused') throw new AmqpError('NOT_ALLOWED', `New secret was refused: ${outcome.why}`)
  }
}

const plainResponse = (userName: string, password: Buffer): Buffer => Buffer.concat([Buffer.from(`\0${userName}\0`), password])

/** AMQPLAIN sends the entries of a field table. An incomplete one becomes an invalid PLAIN response. */
function fromAmqPlain(response: Buffer): Buffer {
  const table = decodeTable(response)
  const userName = stringOf(table.get('LOGIN'))
  const password = table.get('PASSWORD')
  return userName === undefined || password?.type !== 'string' ? Buffer.alloc(0) : plainResponse(userName, password.value)
}
