// SPDX-License-Identifier: Apache-2.0
// Authenticates calls. Every call carries credentials, and one connection may serve several clients with different users (D-1502).
import { hostOf, unmapped } from '#base/address'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import type { GrpcCall } from '#base/port/grpc'
import type { Channel, ClientCertificate } from '#base/port/network'
import { signWith } from '#base/secret/signing-key'
import { parseRfc3339 } from '#base/text/rfc3339'
import { SaslLogin, type SaslPeer, signingKeyOfAccount, type TenantClaims } from '#broker'
import { PROTOCOL_NAME, type RocketmqContext } from '../context.ts'
import { StatusError } from '../status.ts'

const CLIENT_ID_LENGTH_MAX = 512
/** Covers every time zone, because the Java client labels its local time as UTC. */
const CLOCK_WINDOW_HOURS = 15
/** Some clients append '/region/service' to the access key. */
const AUTHORIZATION =
  /^MQv2-HMAC-SHA1 Credential=(.{0,1024}?)(?:\/[^/]*\/RocketMQ)?, ?SignedHeaders=x-mq-date-time, ?Signature=([\da-f]{40})$/i
const HASHED_PASSWORD_HINT = 'if the user has no signing key, set its password again, or also pass it as the security token'

export interface Credentials {
  readonly clientId: string
  /** Empty, or the name of the client's tenant. */
  readonly namespace: string
  /** The access key; undefined if the call is not signed. */
  readonly userName: string | undefined
  /** The HMAC-SHA1 of `dateTime` under the password, in hex. */
  readonly signature: string
  readonly dateTime: string
  /** A password or JWT, which is checked instead of the signature. */
  readonly token: string | undefined
}

export function credentialsOf(call: GrpcCall): Credentials {
  const clientId = call.header('x-mq-client-id') ?? ''
  if (clientId === '' || clientId.length > CLIENT_ID_LENGTH_MAX)
    throw new StatusError('CLIENT_ID_REQUIRED', `x-mq-client-id must have 1 to ${CLIENT_ID_LENGTH_MAX} characters`)
  const authorization = call.header('authorization')
  const fields = authorization ? AUTHORIZATION.exec(authorization) : []
  if (fields === null) throw new StatusError('UNAUTHORIZED', 'the authorization header is not a MQv2-HMAC-SHA1 signature')
  const [, userName, signature = ''] = fields
  return {
    clientId,
    namespace: call.header('x-mq-namespace') ?? '',
    userName,
    signature,
    dateTime: call.header('x-mq-date-time') ?? '',
    token: call.header('x-mq-session-token') || undefined,
  }
}

/** The tenant that the credentials name. Throws a StatusError if they name none, or if the namespace is that of another. */
export function tenantOf(claims: TenantClaims, { userName = '', token, namespace }: Credentials): string {
  const isShared = claims.hasOtherTenants
  const tenant = isShared
    ? claims.tenantOf({ userName, password: token === undefined ? undefined : Buffer.from(token) }, DEFAULT_ADMISSION)
    : claims.own
  if (tenant !== undefined && (namespace === '' || namespace === tenant)) return tenant
  if (isShared) throw wrongPassword(namespace === '' ? '' : " (the namespace must be empty or the name of the user's tenant)")
  throw new StatusError('UNSUPPORTED', "namespaces are not supported; leave the client's namespace empty")
}

/** One client's authentication on one connection. */
export class Login implements SaslPeer {
  readonly address: string
  readonly isTls: boolean
  readonly certificate: ClientCertificate | undefined
  readonly sasl: SaslLogin
  /** Set when the connection has closed. */
  hasLeft = false
  /** Rejects with a StatusError if the client is refused. */
  readonly verified: Promise<void>
  readonly #calls = new Set<{ close(): void }>()
  readonly #context: RocketmqContext
  #credentials: Credentials
  #isRetired = false

  constructor(context: RocketmqContext, channel: Channel, credentials: Credentials) {
    this.address = unmapped(hostOf(channel.remote))
    this.isTls = channel.transport === 'tls'
    this.certificate = channel.certificate
    this.#context = context
    this.#credentials = credentials
    const allowsPlaintextSecrets = (): boolean => context.config().rocketmq.plainWithoutTls
    this.sasl = new SaslLogin(
      { scopes: context.shared.scopes, protocol: PROTOCOL_NAME, admission: DEFAULT_ADMISSION, allowsPlaintextSecrets, isPerRequest: false },
      this,
    )
    this.verified = this.#verify(credentials)
  }

  /** A call presents its token only once, and must not outlive it. The connection stays, because the client may have a new token. */
  reauthorize(): void {
    if (this.sasl.reauthorize() !== undefined) for (const call of this.#calls) call.close()
  }

  addCall(call: { close(): void }): void {
    this.#calls.add(call)
  }

  removeCall(call: { close(): void }): void {
    this.#calls.delete(call)
    if (this.#isRetired) this.retire()
  }

  /** No new call will use this login, so it closes with its last open call. */
  retire(): void {
    this.#isRetired = true
    if (this.#calls.size === 0) this.sasl.close()
  }

  /** Whether this login also holds for a later call. A client's signature changes once a second, and is then verified again. */
  covers(next: Credentials): boolean {
    const { userName, token, signature, dateTime } = this.#credentials
    if (next.userName !== userName || next.token !== token || this.sasl.scope?.isExpired === true) return false
    if (token !== undefined || (next.signature === signature && next.dateTime === dateTime)) return true
    const { account } = this.sasl
    if (account?.source !== 'users') return this.sasl.authorizedScope !== undefined
    const key = signingKeyOfAccount(this.#context.ports.hashing, account)
    if (key === undefined || !this.#isRecent(next) || !this.#isSignedWith(key, next)) return false
    this.#credentials = next
    return true
  }

  async #verify(credentials: Credentials): Promise<void> {
    const { clientId, userName = '', token } = credentials
    const isSigned = token === undefined && userName !== ''
    if (token === undefined && !isSigned && !this.sasl.isAdmissible)
      throw refusal('set an access key and secret (security.allow_anonymous)')
    if (token !== undefined && !this.sasl.mechanisms.includes('PLAIN'))
      throw refusal('security tokens need TLS (rocketmq.plain_without_tls)')
    if (isSigned && !this.#isRecent(credentials))
      throw refusal(`x-mq-date-time is not within ${CLOCK_WINDOW_HOURS} hours of the broker's clock`)
    const proves = isSigned ? (signingKey: string): boolean => this.#isSignedWith(signingKey, credentials) : undefined
    const outcome =
      isSigned || token !== undefined
        ? await this.sasl.check({ userName, password: Buffer.from(token ?? ''), onBehalfOf: '', proves }, clientId)
        : this.sasl.admit(clientId)
    if (outcome?.kind !== 'refused') return
    if (outcome.isRetriable === true || outcome.isOverQuota === true) throw new StatusError('TOO_MANY_REQUESTS', outcome.why)
    throw refusal(isSigned ? `${outcome.why} (${HASHED_PASSWORD_HINT})` : outcome.why)
  }

  #isRecent({ dateTime }: Credentials): boolean {
    const signedMs = parseRfc3339(dateTime.replace(/^(\d{4})(\d\d)(\d\dT\d\d)(\d\d)/, '$1-$2-$3:$4:'))
    return signedMs !== undefined && Math.abs(signedMs - this.#context.ports.clock.realtime()) <= CLOCK_WINDOW_HOURS * 3_600_000
  }

  #isSignedWith(signingKey: string, { dateTime, signature }: Credentials): boolean {
    return this.#context.ports.hashing.isEqual(signWith(signingKey, Buffer.from(dateTime)), Buffer.from(signature, 'hex'))
  }
}

const refusal = (why: string): StatusError => new StatusError('UNAUTHORIZED', `login refused: ${why}`)

export const wrongPassword = (hint = ''): StatusError => refusal(`wrong user name or password${hint}`)
