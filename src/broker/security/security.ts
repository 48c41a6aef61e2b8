// SPDX-License-Identifier: Apache-2.0
// Authenticates clients against the active users, sources and bans, and revalidates connected clients when these or the ACL change.

import { inTurns } from '#base/async/turns'
import { orderOf } from '#base/config/authentication'
import { allowsAuthenticator, DEFAULT_ADMISSION, type ListenerAdmission } from '#base/config/listener'
import { isSame } from '#base/config/same-value'
import { BUILT_IN_USERS } from '#base/config/section/authentication-schema'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { SCRAM_NAMES } from '#base/password'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { ClientCertificate } from '#base/port/network'
import type { Ports } from '#base/port/ports'
import { userNameOf } from '#base/text/saslprep'
import { looksLikeToken, TOKEN_QUEUE_MAX } from '#base/token/token'
import type { SessionUser, WillAuthor } from '#contract/record/session'
import type { RefusedClient } from '../metric/refusal-log.ts'
import type { SecurityMetrics } from '../metric/security-metrics.ts'
import { Access } from './access.ts'
import { AccessList, RuleSet } from './access-list.ts'
import { AccessPolicy } from './access-policy.ts'
import { AccessRule, type Principal } from './access-rule.ts'
import type { AclBindings } from './acl-bindings.ts'
import type { Credentials, Exchange, ExchangeStep } from './authenticator.ts'
import { AuthenticatorChain, type ChainVerdict } from './authenticator-chain.ts'
import { type Ban, BanList } from './ban-list.ts'
import { CallbackAccess } from './callback-access.ts'
import { FailureLog } from './failure-log.ts'
import { allowsAnonymous, identityOf, sourcesOf } from './listener-logins.ts'
import type { Dropped, LoginClient, LoginQueue } from './login-queue.ts'
import { type AttemptOutcome, LoginThrottle, type ThrottleSettings } from './login-throttle.ts'
import { PasswordAuthenticator } from './password/password-authenticator.ts'
import { spellingProblems } from './rule-spelling.ts'
import { startScram } from './scram/scram-exchange.ts'
import { protectsKafkaTopics, type SecuritySettings } from './security-settings.ts'
import { SourceSet } from './source/source-set.ts'
import type { TenantClaims } from './tenant-claims.ts'
import { type Account, type ExternalAccount, UserTable } from './user-table.ts'

/** 'throttled': refused without a check because of earlier wrong passwords. */
export type LoginVerdict = ChainVerdict | { readonly kind: 'throttled' }
export type LoginStep = ExchangeStep | { readonly kind: 'throttled' | 'busy' }

/** A will message or delayed message. */
export interface DeferredPublish {
  readonly clientId: string
  readonly topic: string
  readonly qos: number
  readonly retain: boolean
  readonly author?: WillAuthor | undefined
}

/** The status of a logged-in client's account. 'expired': the client must reauthenticate. */
export type AccountStatus = 'good' | 'removed' | 'changed' | 'expired' | 'banned'

export type SecurityPorts = Pick<
  Ports,
  'clock' | 'random' | 'hashing' | 'logger' | 'files' | 'sources' | 'authenticationSources' | 'authorizer'
>

const SECRET_BYTES = 32
/** More new users than this go into a new table, which is built without blocking the event loop. */
const ADDED_USERS_MAX = 1_000
const ANONYMOUS_AUTHOR: WillAuthor = Object.freeze({ userName: undefined, source: 'users', address: '' })
/** The external source authorized a deferred message when it was accepted, so only the node's rules are checked again. */
const PREAUTHORIZED: ExternalAccount = Object.freeze({
  origin: '',
  rules: Object.freeze([new AccessRule({ permission: 'allow', action: 'publish' })]),
  expiresAtMs: Number.POSITIVE_INFINITY,
  groups: 'unknown',
})

export class Security {
  readonly metrics: SecurityMetrics
  readonly claims: TenantClaims
  /** Applies a change of the user that another process has just made. The broker sets it. */
  catchUpUser: ((userName: string) => Promise<void>) | undefined
  readonly #ports: Pick<Ports, 'clock' | 'random' | 'hashing' | 'authorizer'>
  readonly #logger: Logger
  readonly #secret: Buffer
  readonly #explainedHashes = new WeakSet<Account>()
  readonly #throttle: LoginThrottle
  readonly #logins: LoginQueue
  readonly #passwords: PasswordAuthenticator
  readonly #sources: SourceSet
  readonly #failures: FailureLog
  readonly #list: AccessList
  #settings: SecuritySettings
  #users: UserTable
  #bans = new BanList([])
  #changedAtMs = 0

  constructor(ports: SecurityPorts, metrics: SecurityMetrics, settings: SecuritySettings, claims: TenantClaims, logins: LoginQueue) {
    this.#logins = logins
    this.claims = claims
    this.metrics = metrics
    this.#ports = ports
    this.#logger = ports.logger.scope('security')
    this.#secret = ports.random.bytes(SECRET_BYTES)
    this.#settings = settings
    this.#users = new UserTable(settings.users)
    this.#list = new AccessList(settings)
    this.#throttle = new LoginThrottle(ports.clock, throttleOf(settings))
    this.#failures = new FailureLog(ports.clock, this.#logger)
    this.#passwords = new PasswordAuthenticator(ports, () => this.#users)
    this.#sources = new SourceSet({ ...ports, logger: this.#logger }, settings.passwordQueueMax)
    this.#sources.reload(settings.authentication)
    this.#warnOfPlainPasswords()
    this.#warnOfSpelling()
  }

  /**
   * Replaces users and rules atomically. Returns whether connected clients must be reauthorized. Calls must not overlap.
   */
  async reload(settings: SecuritySettings): Promise<boolean> {
    const { clock } = this.#ports
    const { keepsRules, keepsUsers, addedCount } = await compare(clock, this.#settings, settings)
    if (keepsRules && keepsUsers && addedCount === 0) return false
    // A further user concerns no connected client, unless it turns on a listener's password check or its name can log in otherwise.
    const isHarmless = keepsRules && keepsUsers && this.#users.hasUsersOn(undefined) && !this.hasOtherLogins
    const rules = keepsRules ? this.#list.rules : await RuleSet.inTurns(clock, settings, this.#list.rules)
    if (keepsUsers && addedCount <= ADDED_USERS_MAX) this.#users.extend(settings.users)
    else this.#users = await UserTable.inTurns(clock, settings.users)
    this.#list.replace(rules)
    this.#sources.reload(settings.authentication)
    this.#settings = settings
    this.#changedAtMs = this.#ports.clock.realtime()
    this.#throttle.settings = throttleOf(settings)
    this.#warnOfPlainPasswords()
    if (!keepsRules) this.#warnOfSpelling()
    const hidesUser = this.#users.size < settings.users.length
    return !isHarmless || hidesUser
  }

  /** The active rules in evaluation order. */
  get rules(): SecuritySettings['acl'] {
    return this.#settings.acl
  }

  get bindings(): AclBindings {
    return this.#list.bindings
  }

  get allowsByDefault(): boolean {
    return this.#settings.aclDefault === 'allow'
  }

  /** Whether altering or deleting a Kafka topic needs a permission of its own. */
  get protectsKafkaTopics(): boolean {
    return protectsKafkaTopics(this.#settings)
  }

  /** Whether a denial holds until `version` changes. An application's callback may answer differently next time. */
  get areDenialsCacheable(): boolean {
    return this.#ports.authorizer === undefined
  }

  /** Closes the connections to external sources. */
  close(): void {
    this.#sources.close()
  }

  /** Replaces the bans. The caller must reauthorize connected clients. */
  setBans(bans: BanList): void {
    this.#bans = bans
  }

  banOf(principal: Principal): Ban | undefined {
    return this.#bans.find(principal, this.#ports.clock.realtime())
  }

  /** Incremented by each reload that changes something. */
  get version(): number {
    return this.#list.version
  }

  /** When `version` was last incremented, in Unix ms. */
  get changedAtMs(): number {
    return this.#changedAtMs
  }

  allowsAnonymous(admission: ListenerAdmission): boolean {
    return allowsAnonymous(this.#settings, admission)
  }

  /** Whether every client needs a password. A certificate is no substitute, because a browser presents it for any page. */
  needsPassword(admission: ListenerAdmission): boolean {
    return !this.allowsAnonymous(admission) && this.#identityOf(admission) === 'none'
  }

  /** Whether the listener has any source against which to verify a user name. */
  hasUsers(admission: ListenerAdmission): boolean {
    return sourcesOf({ settings: this.#settings, users: this.#users }, admission).length > 0
  }

  /** Whether the listener accepts a JWT as the password. */
  takesTokens(admission: ListenerAdmission): boolean {
    const order = this.#orderOf(admission)
    return this.#settings.authentication.jwt.some(({ name }) => order.includes(name))
  }

  /** Whether a 3.x client that publishes where it may not is disconnected. */
  get deniedPublish(): SecuritySettings['deniedPublish'] {
    return this.#settings.deniedPublish
  }

  /** Whether an MQTT client that may not publish its will message is admitted without it. */
  get ignoresDeniedWill(): boolean {
    return this.#settings.deniedWill === 'ignore'
  }

  /** The account for a verified certificate, if the listener takes identities from certificates. */
  accountOf(certificate: ClientCertificate | undefined, admission: ListenerAdmission): Account | undefined {
    const identity = this.#identityOf(admission)
    if (certificate === undefined || identity === 'none') return undefined
    const userName = identity === 'cn' ? certificate.commonName : certificate.subject
    return userName === undefined || userName === '' ? undefined : this.#certified(userNameOf(userName))
  }

  takesLinkPasswords(admission: ListenerAdmission): boolean {
    return this.#settings.linkAuthenticators === 'any' || allowsAuthenticator(admission, 'password')
  }

  /** The name under which this tenant knows the user that a client has named. */
  userNameOf(typed: string): string {
    return userNameOf(this.claims.localName(typed))
  }

  /** Says why a rule or ban on this user would match no client. A token or a certificate can carry any name. */
  unmatchableUser(userName: string): string | undefined {
    return this.#certifiesAnywhere || this.#settings.authentication.jwt.length > 0 ? undefined : this.claims.prefixProblem(userName)
  }

  /** Checks user name and password, or a token. */
  async login(given: Credentials, admission: ListenerAdmission, client?: LoginClient): Promise<LoginVerdict> {
    if (this.claims.isForeign(given, admission)) return this.#count({ kind: 'refused' })
    const credentials = { ...given, userName: this.userNameOf(given.userName) }
    const { userName, address } = credentials
    const order = this.#orderOf(admission).filter((name) => given.proves === undefined || name === BUILT_IN_USERS)
    const isToken = looksLikeToken(given.password) && this.takesTokens(admission)
    const lane = `${isToken ? 'token:' : ''}${order.join(' ')}`
    const waitingMax = Math.max(this.#settings.passwordQueueMax, isToken ? TOKEN_QUEUE_MAX : 0)
    const turn = await this.#throttle.begin(address, userName, lane, waitingMax)
    if (turn !== 'go') return this.#count({ kind: turn === 'busy' ? 'busy' : 'throttled' })
    let outcome: AttemptOutcome = 'undecided'
    try {
      // A hung source must not delay the built-in users.
      const isBuiltIn = this.#sources.size > 0 && this.#users.find(userName) !== undefined
      const check = (): Promise<ChainVerdict> => this.#chainOf(order).check(credentials)
      const queuedCheck = (): Promise<ChainVerdict | Dropped> => this.#queued(`${lane} ${isBuiltIn}`, client, check, waitingMax)
      const { version } = this
      let checked = await queuedCheck()
      // The user or its password may be newer than this process knows. Every refusal waits, so timing does not reveal which users exist.
      if (typeof checked !== 'string' && checked.kind === 'refused' && order.includes(BUILT_IN_USERS)) {
        await this.catchUpUser?.(userName)
        if (this.version !== version) checked = await queuedCheck()
      }
      if (typeof checked === 'string') return this.#dropped(checked)
      const verdict = this.#revalidate(checked, admission)
      outcome = outcomeOf(verdict)
      return this.#count(verdict)
    } finally {
      this.#endAttempt(userName, address, outcome, lane)
    }
  }

  /** Begins an exchange of AUTH packets; undefined when the listener has no such method. */
  begin(method: string, admission: ListenerAdmission): Exchange | undefined {
    if (!this.#orderOf(admission).includes(BUILT_IN_USERS)) return undefined
    const { random, hashing } = this.#ports
    const deps = { random, hashing, users: this.#users, iterations: this.#settings.scramIterations, secret: this.#secret }
    return startScram(method, {
      ...deps,
      localName: (typed) => this.claims.localName(typed),
      onUnusableHash: (account) => this.#explainUnusableHash(account, method),
    })
  }

  /** Only the log says this, because telling the client would reveal that the user exists. */
  #explainUnusableHash(account: Account, mechanism: string): void {
    if (this.#explainedHashes.has(account)) return
    this.#explainedHashes.add(account)
    const { userName, stored } = account
    const other = stored?.kind === 'scram' ? `use ${SCRAM_NAMES[stored.digest]} in the client, or ` : ''
    this.#logger.log('warn', "a SCRAM login was refused because the user's password hash is of another kind", {
      user: userName,
      mechanism,
      advice: `${other}give the user the hash from robustmq --hash-password ${mechanism.toLowerCase()}`,
    })
  }

  /** One step of an exchange, under the same limits as passwords. */
  async step(
    exchange: Exchange,
    data: Buffer | undefined,
    address: string,
    admission = DEFAULT_ADMISSION,
    client?: LoginClient,
  ): Promise<LoginStep> {
    try {
      const { userName } = exchange
      if (userName !== undefined) return await this.#proof(exchange, userName, data, address, admission)
      // Only the first step can derive a key.
      const step = await this.#queued(exchange.method, client, () => exchange.respond(data), this.#settings.passwordQueueMax)
      if (typeof step === 'string') return this.#dropped(step)
      const isBlocked = exchange.userName !== undefined && this.#throttle.isBlocked(address, exchange.userName)
      return isBlocked ? this.#count({ kind: 'throttled' }) : step
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.quotaExceeded)) return this.#count({ kind: 'busy' })
      throw error
    }
  }

  /** `client` is undefined for a connected client that renews its login, which does not wait behind new ones. */
  #queued<T>(lane: string, client: LoginClient | undefined, check: () => Promise<T>, waitingMax: number): Promise<T | Dropped> {
    return client === undefined ? check() : this.#logins.run(`${this.claims.own} ${lane}`, client, check, waitingMax)
  }

  /** A client that has left does not count as refused. */
  #dropped(reason: Dropped): { readonly kind: 'busy' } {
    return reason === 'left' ? { kind: 'busy' } : this.#count({ kind: 'busy' })
  }

  /** Verifies the client's proof. Only this step counts as a login attempt. */
  async #proof(
    exchange: Exchange,
    userName: string,
    data: Buffer | undefined,
    address: string,
    admission: ListenerAdmission,
  ): Promise<LoginStep> {
    const turn = await this.#throttle.begin(address, userName)
    if (turn !== 'go') return this.#count({ kind: turn === 'busy' ? 'busy' : 'throttled' })
    let outcome: AttemptOutcome = 'undecided'
    try {
      const step = this.#revalidate(await exchange.respond(data), admission)
      outcome = outcomeOf(step)
      return this.#count(step)
    } finally {
      this.#endAttempt(userName, address, outcome)
    }
  }

  /** Users may change during authentication. Returns the current account, or a refusal if its password has changed. */
  #revalidate<V extends ChainVerdict | ExchangeStep>(verdict: V, admission: ListenerAdmission): V | { readonly kind: 'refused' } {
    if (verdict.kind !== 'accepted') return verdict
    const { userName, source, revision, outside } = verdict.account
    if (outside !== undefined) return this.#statusOf(verdict.account, outside, admission) === 'good' ? verdict : { kind: 'refused' }
    if (!this.#users.isValidOn(userName, admission.name)) return { kind: 'refused' }
    const account = this.#currentAccount(userName, source, true)
    return account?.revision === revision ? { ...verdict, account } : { kind: 'refused' }
  }

  /**
   * Whether a client may take over, end or resume a user's session. Allowed for the same user, for a superuser, if the owner no longer
   * exists, or if sessions are not bound to users.
   */
  mayHaveSessionOf(user: SessionUser, { principal, account }: Access): boolean {
    if (!this.#settings.bindSessions || account?.superuser === true) return true
    return user.userName === principal.userName || !this.isUser(user)
  }

  /**
   * Whether the user still exists. Certificate and external users cannot be looked up, so they are assumed to exist while their kind
   * of source is configured.
   */
  isUser({ userName, source }: SessionUser): boolean {
    return this.#currentAccount(userName, source, this.#certifiesAnywhere) !== undefined
  }

  hasUserWithPrefix(prefix: string): boolean {
    return this.#settings.users.some(({ userName }) => userName.startsWith(prefix))
  }

  /** Whether a certificate or an external source can authenticate a name that is no built-in user. */
  get hasOtherLogins(): boolean {
    return this.#certifiesAnywhere || this.#sources.size > 0
  }

  /** `account`: undefined for an anonymous client. */
  accessOf(principal: Principal, account: Access['account'], admission?: ListenerAdmission): Access {
    const { authorizer, clock } = this.#ports
    if (authorizer !== undefined) return new CallbackAccess(authorizer, clock, this.#list, principal, account, admission)
    return new Access(this.#list, principal, account, admission)
  }

  /**
   * A refused client for the refusal log, whose check can be repeated after the connection has ended. It retains the login, but not
   * the decisions that `access` has cached.
   */
  refusedBy({ principal, account, admission }: Access, allows: (access: Access, status: AccountStatus) => boolean): RefusedClient {
    const isStillRefused = (): boolean => {
      const access = this.accessOf(principal, account, admission)
      return !allows(access, this.review(access))
    }
    return { clientId: principal.clientId, address: principal.address, isStillRefused }
  }

  /** The active users and rules. An application's `authorizer` is not part of them. */
  get policy(): AccessPolicy {
    return new AccessPolicy(this.#settings, this.claims, this.#users, this.#list)
  }

  /** Revalidates a client's account, and updates `access` if the account has changed but is still valid. */
  review(access: Access): AccountStatus {
    const { account, admission } = access
    if (this.banOf(access.principal) !== undefined) return 'banned'
    if (account === undefined) return this.allowsAnonymous(admission) ? 'good' : 'removed'
    if (account.outside !== undefined) return this.#statusOf(account, account.outside, admission)
    if (account.source === 'users' && !this.#orderOf(admission).includes(BUILT_IN_USERS)) return 'removed'
    if (account.source === 'users' && !this.#users.isValidOn(account.userName, admission.name)) return 'removed'
    const now = this.#currentAccount(account.userName, account.source, this.#identityOf(admission) !== 'none')
    if (now === undefined) return 'removed'
    if (now.revision !== account.revision) return 'changed'
    if (now !== account) access.renew(now)
    return 'good'
  }

  /** Whether a will message or delayed message may be published now. Its author must still exist and be authorized for the topic. */
  mayPublishLater({ clientId, author, topic, qos, retain }: DeferredPublish): boolean {
    const { userName, source, address } = author ?? ANONYMOUS_AUTHOR
    const account = userName === undefined ? undefined : this.#currentAccount(userName, source, this.#certifiesAnywhere)
    const isKnown = userName === undefined ? this.#anonymousAnywhere : account !== undefined
    const isAllowedOn = ({ name: listener }: ListenerAdmission): boolean =>
      this.accessOf({ clientId, userName, address, listener }, account).mayPublish(topic, qos, retain)
    return isKnown && (isAllowedOn(DEFAULT_ADMISSION) || this.#settings.admissions.some(isAllowedOn))
  }

  #statusOf({ revision }: Account, { origin, expiresAtMs }: ExternalAccount, admission: ListenerAdmission): AccountStatus {
    const now = this.#orderOf(admission).includes(origin) ? this.#sources.revisionOf(origin) : undefined
    if (now === undefined) return 'removed'
    if (now !== revision) return 'changed'
    return this.#ports.clock.realtime() < expiresAtMs ? 'good' : 'expired'
  }

  #orderOf({ sources }: ListenerAdmission): readonly string[] {
    return orderOf(this.#settings.authentication, sources)
  }

  #chainOf(order: readonly string[]): AuthenticatorChain {
    const authenticators = order.flatMap((name) => (name === BUILT_IN_USERS ? this.#passwords : (this.#sources.find(name) ?? [])))
    return new AuthenticatorChain(authenticators, this.#failures)
  }

  #identityOf(admission: ListenerAdmission): SecuritySettings['certificateIdentity'] {
    return identityOf(this.#settings, admission)
  }

  // A deferred message does not record its author's listener, so the most permissive listener applies.
  get #anonymousAnywhere(): boolean {
    return this.#settings.allowAnonymous || this.#settings.admissions.some((admission) => this.allowsAnonymous(admission))
  }

  get #certifiesAnywhere(): boolean {
    const { certificateIdentity, admissions, kafkaAdmissions } = this.#settings
    return certificateIdentity !== 'none' || [...admissions, ...kafkaAdmissions].some((admission) => this.#identityOf(admission) !== 'none')
  }

  #currentAccount(userName: string, source: Account['source'], isCertified: boolean): Account | undefined {
    if (source === 'users') return this.#users.find(userName)
    if (source === 'outside') {
      const account = { userName, source, superuser: false, revision: '', stored: undefined, outside: PREAUTHORIZED }
      return this.#sources.size > 0 ? account : undefined
    }
    return isCertified ? this.#certified(userName) : undefined
  }

  #certified(userName: string): Account {
    const { superuser = false, link, tags } = this.#users.find(userName) ?? {}
    return { userName, source: 'certificate', superuser, tags, ...(link === true && { link }), revision: '', stored: undefined }
  }

  #endAttempt(userName: string, address: string, outcome: AttemptOutcome, lane?: string): void {
    const waitMs = this.#throttle.end(address, userName, outcome, lane)
    if (waitMs === 0) return
    const advice =
      'all clients of this user at this address must wait; behind a NAT, give each its own user, or raise security.login_attempts_max'
    this.#logger.log('warn', 'a client gave a wrong user name or password', { user: userName, address, wait_ms: waitMs, advice })
  }

  #count<V extends LoginVerdict | LoginStep>(verdict: V): V {
    const { kind } = verdict
    if (kind === 'distrusted') this.metrics.logins.refused.add(1)
    else if (kind !== 'challenge' && kind !== 'invalid') this.metrics.logins[kind].add(1)
    return verdict
  }

  #warnOfPlainPasswords(): void {
    const { plainCount, firstPlain } = this.#users
    if (plainCount > 0) {
      this.#logger.log('warn', 'users have their passwords in plain text in the configuration; robustmq --hash-password makes hashes', {
        count: plainCount,
        first: firstPlain,
      })
    }
  }

  #warnOfSpelling(): void {
    const problems = this.#settings.acl.flatMap((rule, place) => spellingProblems(rule).map((problem) => `rule ${place + 1} ${problem}`))
    if (problems.length > 0)
      this.#logger.log('warn', 'ACL rules may never match; robustmq ctl acl-rules lists them in this order', {
        count: problems.length,
        first: problems[0],
      })
  }
}

/** Compares row by row: there may be a hundred thousand. With `isPrefix`, `next` may have further rows at its end. */
async function hasSameRows(clock: Clock, rows: readonly object[] = [], next: readonly object[] = [], isPrefix = false): Promise<boolean> {
  if (rows === next) return true
  let isEqual = isPrefix ? rows.length <= next.length : rows.length === next.length
  await inTurns(clock, isEqual ? rows.keys() : [], (place) => {
    isEqual &&= isSame(rows[place], next[place])
  })
  return isEqual
}

/** `keepsUsers`: the old users are unchanged, and `addedCount` new ones follow them. */
async function compare(clock: Clock, old: SecuritySettings, next: SecuritySettings) {
  const optionsOf = ({ users: _, acl: __, bindings: ___, permissions: ____, ...options }: SecuritySettings): string =>
    JSON.stringify(options)
  const keepsOptions = optionsOf(old) === optionsOf(next)
  const keepsRules =
    keepsOptions &&
    (await hasSameRows(clock, old.acl, next.acl)) &&
    (await hasSameRows(clock, old.bindings, next.bindings)) &&
    (await hasSameRows(clock, old.permissions, next.permissions))
  const keepsUsers = keepsOptions && (await hasSameRows(clock, old.users, next.users, true))
  return { keepsRules, keepsUsers, addedCount: next.users.length - old.users.length }
}

const throttleOf = ({ loginAttemptsMax, loginBackoffMax, passwordQueueMax }: SecuritySettings): ThrottleSettings => ({
  attemptsMax: loginAttemptsMax,
  backoffMaxMs: loginBackoffMax,
  waitingMax: passwordQueueMax,
})

function outcomeOf({ kind }: ChainVerdict | ExchangeStep): AttemptOutcome {
  if (kind === 'accepted') return 'right'
  if (kind === 'failed') return 'unanswered'
  return kind === 'refused' ? 'wrong' : 'undecided'
}
