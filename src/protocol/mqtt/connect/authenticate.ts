// SPDX-License-Identifier: Apache-2.0
// Authenticates a client by the credentials in CONNECT, or by enhanced authentication with AUTH packets, including re-authentication
// (MQTT 5 section 4.12). The methods are SCRAM, and OAUTHBEARER, which has a single step.
import { hostOf } from '#base/address'
import { allowsAuthenticator, type ListenerAdmission } from '#base/config/listener'
import type { Channel, ClientCertificate } from '#base/port/network'
import { looksLikeToken } from '#base/token/token'
import {
  type Access,
  type Account,
  type Claim,
  claimOfMessage,
  type Exchange,
  type LoginClient,
  type LoginStep,
  type LoginVerdict,
  type Principal,
  readBearer,
  type Security,
} from '#broker'
import { type AuthPacket, type ConnectPacket, REASON } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'

/** What authentication needs of the connection. */
export interface AuthChannel extends LoginClient {
  sendAuth(reasonCode: number, method: string, data: Buffer | undefined): void
  /** Resumes reading before the session exists, to receive the client's next AUTH. */
  awaitAuth(): void
  /** Pauses reading while an AUTH is verified. */
  pauseReading(): void
  /** The client's first message has come in an AUTH packet. Returns true if it names another tenant, which ends this exchange. */
  leavesForTenant(packet: ConnectPacket): boolean
  /** The client's account was replaced, and with it possibly its permissions and expiry. */
  onReauthenticated(access: Access): void
  /** Disconnects a client whose re-authentication failed. */
  disconnect(reasonCode: number): void
  fail(error: unknown): void
}

export type Peer = Pick<Channel, 'remote' | 'certificate'>

/** The server's final authentication data, sent in CONNACK. */
export interface ServerProof {
  readonly method: string
  readonly data: Buffer | undefined
}

export type Admission =
  | { readonly kind: 'admitted'; readonly access: Access; readonly proof: ServerProof | undefined }
  | Refused
  | typeof LEFT

/** The client has disconnected, or belongs to another tenant. */
const LEFT = Object.freeze({ kind: 'left' })

interface Refused {
  readonly kind: 'refused'
  readonly reasonCode: number
  /** The log message. */
  readonly why: string
}

type Outcome = { readonly kind: 'accepted'; readonly account: Account; readonly data?: Buffer } | Refused

const BEARER = 'OAUTHBEARER'
/** A round trip or two are all that any mechanism needs. */
const ROUNDS_MAX = 4
const NO_PASSWORD = Buffer.alloc(0)

/** Who a CONNECT says that its client is. With a method of authentication, the user name and password fields do not count. */
export const claimOf = ({ authenticationMethod: method, authenticationData, userName = '', password }: ConnectPacket): Claim =>
  method === undefined ? { userName, password } : claimOfMessage(method, authenticationData ?? NO_PASSWORD)

export class Authentication {
  readonly #security: Security
  readonly #refusals: MqttContext['refusals']
  readonly #channel: AuthChannel
  readonly #address: string
  readonly #certificate: ClientCertificate | undefined
  readonly #admission: ListenerAdmission
  /** Agreed on by CONNECT, and the same for the life of the connection [MQTT-4.12.1-1]. */
  #method: string | undefined
  #access: Access | undefined
  #isReauthenticating = false
  /** The user name claimed in the last exchange. */
  #claimedUser: string | undefined
  /** Resolves the wait for the client's next AUTH. */
  #expecting: ((packet: AuthPacket | undefined) => void) | undefined
  #ended = false

  constructor(
    { security, refusals }: Pick<MqttContext, 'security' | 'refusals'>,
    channel: AuthChannel,
    peer: Peer,
    admission: ListenerAdmission,
  ) {
    this.#security = security
    this.#refusals = refusals
    this.#channel = channel
    this.#address = hostOf(peer.remote)
    this.#certificate = peer.certificate
    this.#admission = admission
  }

  /** Authenticates a CONNECT. Rejects only on an internal error. */
  async admit(packet: ConnectPacket, clientId: string): Promise<Admission> {
    const { authenticationMethod: method, userName } = packet
    const admission =
      method === undefined ? await this.#admitByPassword(packet, clientId) : await this.#admitByExchange(method, packet, clientId)
    if (admission === BUSY && this.#channel.hasLeft) return LEFT
    if (admission.kind === 'admitted') this.#access = admission.access
    // A server-assigned id differs every time, so it is not logged.
    else if (admission.kind === 'refused')
      this.#logRefusal(admission, packet.clientId === '' ? undefined : clientId, this.#claimedUser ?? userName)
    return admission
  }

  /** Handles an AUTH packet. Returns REASON.success, or the reason code to disconnect with. */
  receive(packet: AuthPacket): number {
    // AUTH requires the method named in CONNECT [MQTT-4.12.0-7].
    if (this.#method === undefined || packet.authenticationMethod !== this.#method) return REASON.protocolError
    if (packet.reasonCode === REASON.reauthenticate) {
      if (this.#access === undefined || this.#isReauthenticating) return REASON.protocolError
      void this.#reauthenticate(this.#access, this.#method, packet.authenticationData)
      return REASON.success
    }
    const expecting = this.#expecting
    if (expecting === undefined) return REASON.protocolError
    this.#expecting = undefined
    // Before CONNACK nothing else may be read until this is answered.
    if (this.#access === undefined) this.#channel.pauseReading()
    expecting(packet)
    return REASON.success
  }

  /** Aborts a pending exchange when the connection closes. */
  end(): void {
    this.#ended = true
    this.#expecting?.(undefined)
    this.#expecting = undefined
  }

  async #admitByPassword({ userName = '', password = NO_PASSWORD }: ConnectPacket, clientId: string): Promise<Admission> {
    const security = this.#security
    // A verified certificate takes precedence over the credentials in CONNECT.
    const certified = security.accountOf(this.#certificate, this.#admission)
    if (certified !== undefined) return this.#admitted(clientId, certified, undefined)
    // Firmware sends blank fields as empty strings. An unverified user name is ignored, so ACL rules never see it.
    const isAnonymous = userName === '' && (password.length === 0 || !security.takesTokens(this.#admission))
    const isUnverified = isAnonymous || !security.hasUsers(this.#admission)
    if (isUnverified && !security.claims.needsVerification({ userName, password }, this.#admission)) {
      return security.allowsAnonymous(this.#admission) ? this.#admitted(clientId, undefined, undefined) : NO_USER
    }
    if (!this.#accepts('password')) return NO_PASSWORDS
    const credentials = { userName, password, clientId, address: this.#address }
    const verdict = await security.login(credentials, this.#admission, this.#queued)
    return verdict.kind === 'accepted' ? this.#admitted(clientId, verdict.account, undefined) : refusalOf(verdict)
  }

  async #admitByExchange(method: string, packet: ConnectPacket, clientId: string): Promise<Admission> {
    this.#method = method
    let data = packet.authenticationData
    // Without an initial response, the client names its tenant in the answer to an empty challenge.
    if (data === undefined && method.startsWith('SCRAM-') && this.#security.claims.hasOtherTenants && this.#accepts('scram')) {
      data = (await this.#challenge(method, undefined))?.authenticationData ?? NO_PASSWORD
      if (this.#ended || this.#channel.leavesForTenant({ ...packet, authenticationData: data })) return LEFT
    }
    const outcome = await this.#authenticate(method, data, clientId)
    return outcome.kind === 'accepted' ? this.#admitted(clientId, outcome.account, { method, data: outcome.data }) : outcome
  }

  async #reauthenticate(access: Access, method: string, data: Buffer | undefined): Promise<void> {
    const { clientId, userName, address } = access.principal
    this.#isReauthenticating = true
    try {
      const outcome = await this.#authenticate(method, data, clientId)
      if (this.#ended) return
      if (outcome.kind !== 'accepted' || outcome.account.userName !== userName) {
        const reason = outcome.kind === 'accepted' ? 'it named another user' : outcome.why.replace('a client is refused: ', '')
        this.#refusals.refused({ clientId, address }, 'a client is disconnected: it did not prove itself again', { user: userName, reason })
        // Whatever was wrong, DISCONNECT has one reason code for it.
        this.#channel.disconnect(REASON.notAuthorized)
        return
      }
      access.renew(outcome.account)
      this.#channel.onReauthenticated(access)
      if (!this.#ended) this.#channel.sendAuth(REASON.success, method, outcome.data)
    } catch (error) {
      this.#channel.fail(error)
    } finally {
      this.#isReauthenticating = false
    }
  }

  async #authenticate(method: string, data: Buffer | undefined, clientId: string): Promise<Outcome> {
    if (method === BEARER) return await this.#checkToken(data ?? NO_PASSWORD, clientId)
    const exchange = this.#accepts('scram') ? this.#security.begin(method, this.#admission) : undefined
    if (exchange === undefined) return UNKNOWN_METHOD
    const step = await this.#runExchange(exchange, data)
    return step.kind === 'accepted' ? step : refusalOf(step)
  }

  /** `data` is the client's message of RFC 7628, or only the token. */
  async #checkToken(data: Buffer, clientId: string): Promise<Outcome> {
    const takesTokens = this.#security.takesTokens(this.#admission) || this.#security.claims.othersTakeTokens(this.#admission)
    if (!this.#accepts('password') || !takesTokens) return UNKNOWN_METHOD
    const secret = looksLikeToken(data) ? { password: Buffer.from(data), onBehalfOf: '' } : readBearer(data)
    if (secret === undefined) return NO_EXCHANGE
    const { password, onBehalfOf } = secret
    const verdict = await this.#security.login({ userName: '', password, clientId, address: this.#address }, this.#admission, this.#queued)
    if (verdict.kind !== 'accepted') return refusalOf(verdict)
    return onBehalfOf === '' || this.#security.userNameOf(onBehalfOf) === verdict.account.userName ? verdict : OTHER_USER
  }

  /** Runs challenge and response rounds until the exchange ends. */
  async #runExchange(exchange: Exchange, first: Buffer | undefined): Promise<Exclude<LoginStep, { kind: 'challenge' }>> {
    try {
      let data = first
      for (let round = 0; round < ROUNDS_MAX; round++) {
        const step = await this.#security.step(exchange, data, this.#address, this.#admission, this.#queued)
        if (step.kind !== 'challenge') return step
        const answer = this.#ended ? undefined : await this.#challenge(exchange.method, step.data)
        if (answer === undefined) return { kind: 'invalid', why: 'the client left' }
        data = answer.authenticationData ?? NO_PASSWORD
      }
      return { kind: 'invalid', why: 'the exchange does not come to an end' }
    } finally {
      this.#claimedUser = exchange.userName
    }
  }

  #logRefusal(refusal: Refused, clientId: string | undefined, userName: string | undefined): void {
    // A client that disconnected during the exchange was not refused.
    if (this.#ended) return
    // Overload or a failed authentication source affects all clients, so its log line is rate-limited as one.
    const concerned = refusal === UNCHECKED || refusal === BUSY ? '' : undefined
    this.#refusals.refused({ clientId, address: this.#address }, refusal.why, { user: userName }, concerned)
  }

  #challenge(method: string, data: Buffer | undefined): Promise<AuthPacket | undefined> {
    const answered = new Promise<AuthPacket | undefined>((resolve) => {
      this.#expecting = resolve
    })
    this.#channel.sendAuth(REASON.continueAuthentication, method, data)
    if (this.#access === undefined) this.#channel.awaitAuth()
    return answered
  }

  #admitted(clientId: string, account: Account | undefined, proof: ServerProof | undefined): Admission {
    const principal: Principal = { clientId, userName: account?.userName, address: this.#address, listener: this.#admission.name }
    return { kind: 'admitted', access: this.#security.accessOf(principal, account, this.#admission), proof }
  }

  /** Re-authentication does not wait in the login queue. */
  get #queued(): LoginClient | undefined {
    return this.#access === undefined ? this.#channel : undefined
  }

  #accepts(authenticator: 'password' | 'scram'): boolean {
    return allowsAuthenticator(this.#admission, authenticator)
  }
}

const refused = (reasonCode: number, why: string): Refused => Object.freeze({ kind: 'refused', reasonCode, why })

const NO_USER = refused(REASON.notAuthorized, 'a client is refused: it is no user, and others may not connect (security.allow_anonymous)')
const NO_PASSWORDS = refused(REASON.notAuthorized, 'a client is refused: its listener does not take passwords')
const UNKNOWN_METHOD = refused(REASON.badAuthenticationMethod, 'a client is refused: its method of authentication is not offered')
const WRONG_PASSWORD = refused(REASON.badUserNameOrPassword, 'a client is refused: wrong user name or password')
const NO_EXCHANGE = refused(REASON.notAuthorized, 'a client is refused: what it sent does not follow its method of authentication')
const OTHER_USER = refused(REASON.notAuthorized, 'a client is refused: it wants to act for another user')
const THROTTLED = refused(
  REASON.connectionRateExceeded,
  'a client is refused: it has to wait after wrong passwords for its user from its address',
)
const BUSY = refused(REASON.serverBusy, 'a client is refused: too many passwords wait to be checked')
const UNCHECKED = refused(REASON.serverUnavailable, 'a client is refused: its password could not be checked')

/** Maps a verdict to a refusal, without revealing whether the user exists. */
function refusalOf(verdict: Exclude<LoginVerdict | LoginStep, { kind: 'accepted' | 'challenge' }>): Refused {
  switch (verdict.kind) {
    case 'distrusted':
      return refused(REASON.badUserNameOrPassword, `a client is refused: its token ${verdict.why}`)
    case 'refused':
      return WRONG_PASSWORD
    case 'invalid':
      return NO_EXCHANGE
    case 'throttled':
      return THROTTLED
    case 'busy':
      return BUSY
    case 'failed':
      return UNCHECKED
  }
}
