// SPDX-License-Identifier: Apache-2.0
// Who the client of one connection is: by SASL, by its certificate, or nobody. One port serves all three; the first request after ApiVersions decides (D-852).
import { isLoopback } from '#base/address'
import { ADMISSION_OF_NODE } from '#base/config/listener'
import type { ClientCertificate } from '#base/port/network'
import { userNameOf } from '#base/text/saslprep'
import type { Access, Account, Exchange, LoginStep, LoginVerdict, Security, Standing } from '#broker'
import type { Caller, Rights } from '../service.ts'
import { NO_RIGHTS, RuleRights } from './rule-rights.ts'
import { readBearer, readPlain, type Secret } from './sasl-message.ts'

/** What logins have in common. */
export interface LoginGround {
  readonly security: Security
  /** In force now: kafka.plain_without_tls. */
  readonly takesSecretsWithoutTls: () => boolean
}

export type Peer = Pick<Caller, 'address' | 'isTls' | 'refused'> & { readonly certificate: ClientCertificate | undefined }

/** `why` completes 'a Kafka connection was closed: …', and may be told to the client: it does not say whether the user exists. */
export interface LoginRefusal {
  readonly kind: 'refused'
  readonly why: string
  /** The fault is the server's, and another attempt may succeed. */
  readonly mayPass?: boolean
}

export type SaslOutcome = { readonly kind: 'challenge' | 'accepted'; readonly data: Buffer } | LoginRefusal

/** The mechanism that a client has chosen, until the exchange has an end. */
interface Choice {
  readonly mechanism: string
  /** Of SCRAM. */
  readonly exchange: Exchange | undefined
  readonly isRaw: boolean
  readonly clientId: string
}

const SCRAM = ['SCRAM-SHA-256', 'SCRAM-SHA-512']
const NOTHING = Buffer.alloc(0)

export class Login {
  readonly #ground: LoginGround
  readonly #peer: Peer
  #choice: Choice | undefined
  #access: Access | undefined
  #rights: Rights = NO_RIGHTS
  #claimedName: string | undefined

  constructor(ground: LoginGround, peer: Peer) {
    this.#ground = ground
    this.#peer = peer
  }

  get rights(): Rights {
    return this.#rights
  }

  get account(): Account | undefined {
    return this.#access?.account
  }

  /** For the log: who the client is, or has said it is. */
  get name(): string | undefined {
    return this.account?.userName ?? this.#claimedName
  }

  /** Whether the client is let in, or would be with its next request. */
  get isWelcome(): boolean {
    if (this.#access !== undefined) return true
    return this.#choice === undefined && (this.#ground.security.allowsAnonymous(ADMISSION_OF_NODE) || this.#certified !== undefined)
  }

  /** Whether a mechanism is chosen and its exchange not over. */
  get isExchanging(): boolean {
    return this.#choice !== undefined
  }

  /** Whether the next frame is a message of the mechanism, without the header of a request. */
  get expectsRaw(): boolean {
    return this.#choice?.isRaw === true
  }

  /** When the client has to prove itself again, in ms since 1970; Infinity for never. */
  get expiresAtMs(): number {
    return this.account?.outside?.expiresAtMs ?? Number.POSITIVE_INFINITY
  }

  get mechanisms(): readonly string[] {
    const { security } = this.#ground
    const scram = SCRAM.filter((mechanism) => security.begin(mechanism, ADMISSION_OF_NODE) !== undefined)
    if (!this.#isPrivate) return scram
    return ['PLAIN', ...scram, ...(security.takesTokens(ADMISSION_OF_NODE) ? ['OAUTHBEARER'] : [])]
  }

  /** Before each request that is no part of logging in. Undefined when it may be served. */
  admit(clientId: string): LoginRefusal | undefined {
    if (this.#choice !== undefined) return refused('its client has sent another request in the middle of SASL')
    if (this.#access !== undefined) return undefined
    if (!this.isWelcome)
      return refused('its client has not logged in by SASL, and others than users may not connect (security.allow_anonymous)')
    return this.#enter(this.#certified, clientId)
  }

  /** A client that has logged in may choose again, to prove itself before its token expires. `isRaw`: see `expectsRaw`. */
  choose(mechanism: string, clientId: string, isRaw: boolean): LoginRefusal | undefined {
    if (this.mechanisms.includes(mechanism)) {
      this.#choice = { mechanism, exchange: this.#ground.security.begin(mechanism, ADMISSION_OF_NODE), isRaw, clientId }
      return undefined
    }
    const isExposed = !this.#isPrivate && (mechanism === 'PLAIN' || mechanism === 'OAUTHBEARER')
    return refused(isExposed ? EXPOSED : 'the SASL mechanism of its client is not offered')
  }

  /** Takes the next message of the chosen mechanism. One at a time. */
  async respond(message: Buffer): Promise<SaslOutcome> {
    const choice = this.#choice
    if (choice === undefined) return refused('its client has chosen no SASL mechanism')
    const { mechanism, exchange, clientId } = choice
    const outcome =
      exchange === undefined
        ? await this.#check(mechanism === 'PLAIN' ? readPlain(message) : readBearer(message), clientId)
        : await this.#step(exchange, message, clientId)
    if (outcome.kind === 'accepted') this.#choice = undefined
    return outcome
  }

  /** After a change of users or bans, or when the token has expired. Undefined when the client may stay. */
  review(): LoginRefusal | undefined {
    const standing = this.#access === undefined ? 'good' : this.#ground.security.review(this.#access)
    if (standing === 'good') return undefined
    this.#ground.security.metrics.denied.session.add(1)
    this.#rights = NO_RIGHTS
    return refused(LOST_STANDING[standing])
  }

  get #certified(): Account | undefined {
    return this.#ground.security.accountOf(this.#peer.certificate, ADMISSION_OF_NODE)
  }

  /** Whether a secret may be sent as it is. */
  get #isPrivate(): boolean {
    return this.#peer.isTls || isLoopback(this.#peer.address) || this.#ground.takesSecretsWithoutTls()
  }

  async #check(secret: Secret | undefined, clientId: string): Promise<SaslOutcome> {
    if (secret === undefined) return refusalOf({ kind: 'invalid', why: '' })
    const { security } = this.#ground
    const { userName, password, onBehalfOf } = secret
    this.#claimedName = userName === '' ? undefined : userName
    // As in MQTT, a name that nobody can vouch for is no identity, and no mistake either.
    const isNameless = !security.hasUsers(ADMISSION_OF_NODE) && security.allowsAnonymous(ADMISSION_OF_NODE)
    if (isNameless) return this.#enter(this.#certified, clientId) ?? { kind: 'accepted', data: NOTHING }
    const verdict = await security.login({ userName, password, clientId, address: this.#peer.address }, ADMISSION_OF_NODE)
    if (verdict.kind !== 'accepted') return refusalOf(verdict)
    if (onBehalfOf !== '' && userNameOf(onBehalfOf) !== verdict.account.userName) return refused('its client wants to act for another user')
    return this.#enter(verdict.account, clientId) ?? { kind: 'accepted', data: NOTHING }
  }

  async #step(exchange: Exchange, message: Buffer, clientId: string): Promise<SaslOutcome> {
    const step = await this.#ground.security.step(exchange, message, this.#peer.address)
    this.#claimedName = exchange.userName
    if (step.kind === 'challenge') return { kind: 'challenge', data: step.data ?? NOTHING }
    if (step.kind !== 'accepted') return refusalOf(step)
    return this.#enter(step.account, clientId) ?? { kind: 'accepted', data: step.data }
  }

  #enter(account: Account | undefined, clientId: string): LoginRefusal | undefined {
    const { security } = this.#ground
    const userName = account?.userName
    if (this.#access !== undefined && userName !== this.account?.userName) return refused('its client has logged in again as another user')
    const access = security.accessOf({ clientId, isIdLabel: true, userName, address: this.#peer.address }, account)
    if (security.banOf(access.principal) !== undefined) return refused(LOST_STANDING.banned)
    this.#access = access
    this.#rights = new RuleRights(security, access, this.#peer)
    return undefined
  }
}

const refused = (why: string): LoginRefusal => ({ kind: 'refused', why })

const EXPOSED = 'its client would send a password or token without TLS; use kafka.tls_port or SCRAM, or set kafka.plain_without_tls'

const LOST_STANDING: Readonly<Record<Exclude<Standing, 'good'>, string>> = Object.freeze({
  removed: 'its user may not connect any more',
  changed: 'the password of its user was changed, or the source that knows it',
  expired: 'the token of its client has expired',
  banned: 'an operator has banned its client',
})

function refusalOf(verdict: Exclude<LoginVerdict | LoginStep, { kind: 'accepted' | 'challenge' }>): LoginRefusal {
  switch (verdict.kind) {
    case 'distrusted':
      return refused(`the token of its client ${verdict.why}`)
    case 'refused':
      return refused('wrong user name or password')
    case 'invalid':
      return refused('what its client sent does not follow the SASL mechanism')
    case 'throttled':
      return refused('its client has to wait after wrong passwords')
    case 'busy':
      return { ...refused('too many passwords wait to be checked'), mayPass: true }
    case 'failed':
      return { ...refused('the password of its client could not be checked'), mayPass: true }
  }
}
