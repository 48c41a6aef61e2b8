// SPDX-License-Identifier: Apache-2.0
// Authenticates admin API requests by login token, API key or the issuer's access token. All are valid on every node of the cluster.
//
//   Authorization: Bearer token    Authorization: Bearer key-name ':' secret    Authorization: Basic base64(key-name ':' secret)
//   token := base64url(JSON {"name", "revision", "expires": seconds since 1970, "id"}) '.' base64url(HMAC-SHA256)
//
// The name in the token of a single sign-on is the id of its session. A tenant's operators and keys are named 'acme+bo'.

import * as z from 'zod'
import { sleep } from '#base/async/sleep'
import type { Component } from '#base/component'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatStoredPassword, hashWithScrypt, parseStoredPassword, SALT_BYTES, verifyPassword } from '#base/password'
import type { LogFields } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import { PasswordCache } from '#base/secret/password-cache'
import { type AuditActor, type AuditRecorder, OUTCOME } from '#contract/client/audit'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { StoredSecrets } from '#contract/client/cluster/stored-secrets'
import type { Caller, CredentialUse } from '#contract/http/route'
import { type NewSsoSession, SsoSessions } from '../sso/sso-sessions.ts'
import { ensureFirstOperator, FIRST_OPERATOR } from './first-operator.ts'
import { LocalToken } from './local-token.ts'
import { type ApiKey, type Operator, readApiKey, readOperator } from './operator.ts'
import { RevokedTokens } from './revoked-tokens.ts'
import type { Accounts, TenantAccounts, TenantAccountTable } from './tenant-accounts.ts'
import { TokenKey } from './token-key.ts'

/** Throttles password guessing. */
export interface LoginGuard {
  /** Resolves to 'go' if the password may be checked, after which `end` must be called. Any other result rejects the attempt. */
  begin(address: string, userName: string): Promise<'go' | 'blocked' | 'busy'>
  end(address: string, userName: string, outcome: 'right' | 'wrong' | 'undecided'): unknown
}

/** Logs a refused login, with rate limiting. */
export type LogRefusal = (who: { readonly clientId: undefined; readonly address: string }, what: string, fields: LogFields) => void

export type Login =
  | {
      readonly kind: 'accepted'
      readonly token: string
      readonly expiresMs: number
      readonly operator: Operator
      readonly tenant: string | undefined
    }
  | { readonly kind: 'refused' }
  /** Too many wrong passwords, or too many logins at once. */
  | { readonly kind: 'throttled' }

/** A valid token may lack `id`. */
const TOKEN = z.object({ name: z.string(), revision: z.string(), expires: z.number(), id: z.string().optional() })
const TOKEN_ID_BYTES = 12
/** The revision of a token that stands in for a node's local token. Those of operators are hexadecimal. */
const LOCAL_REVISION = 'local'
const SSO_REVISION = 'sso'
const KEY_BYTES = 32
/** Verified when the operator does not exist, so that response time does not reveal which names exist. */
const DUMMY_HASH = `scrypt$32768$8$1$${'A'.repeat(22)}==$${'A'.repeat(43)}=`
/** Limits concurrent password checks, because hashing shares its thread pool with disk I/O. */
const LOGINS_MAX = 4
/** Delay before a throttled attempt is rejected, so that guessing costs the client more than the node. */
const THROTTLED_MS = 1_000

const bearerOf = (authorization: string): string => /^bearer +(\S+)$/i.exec(authorization.trim())?.[1] ?? ''
/** The cluster's own tokens have two parts. */
const isJwt = (token: string): boolean => token.split('.').length === 3

type AccessPorts = Pick<Ports, 'clock' | 'random' | 'hashing' | 'disk' | 'logger'>

export interface AccessOptions {
  readonly tokenLifetimeMs: number
  /** Password of the `admin` operator. '' keeps the existing password, or generates one for a new cluster. */
  readonly adminPassword: string
  /** Authenticates a JWT. Absent without single sign-on. */
  readonly byAccessToken?: ((token: string, address: string, use: CredentialUse) => Promise<Caller | undefined>) | undefined
  readonly audit: AuditRecorder
  readonly ofTenants: TenantAccounts
  readonly secrets: StoredSecrets
}

interface Account<Entry> {
  readonly entry: Entry
  /** Absent for an account of the cluster. */
  readonly tenant?: string
}

function findAccount<Entry>(
  name: string,
  ofCluster: ClusterTable<Entry>,
  ofTenants: TenantAccountTable<Entry>,
  includesSuspended = false,
): Account<Entry> | undefined {
  const entry = ofCluster.entries.get(name)
  return entry === undefined ? ofTenants.find(name, includesSuspended) : { entry }
}

const inTenant = ({ tenant }: Account<unknown>): Pick<Caller, 'tenant'> => (tenant === undefined ? {} : { tenant })

export class OperatorAccess implements Component {
  readonly name = 'admin'
  readonly operators: ClusterTable<Operator>
  readonly apiKeys: ClusterTable<ApiKey>
  readonly ofTenants: TenantAccounts
  readonly ssoSessions: SsoSessions
  /** A component of its own: it starts before the node has a quorum. */
  readonly localToken: LocalToken
  readonly #ports: AccessPorts
  readonly #passwords: PasswordCache
  readonly #guard: LoginGuard
  readonly #logRefusal: LogRefusal
  readonly #options: AccessOptions
  readonly #tokenKey: TokenKey
  readonly #revoked: RevokedTokens
  readonly #watchers = new Set<() => void>()
  #logins = 0
  #isStarted = false

  constructor(ports: AccessPorts, tables: ClusterTables, guard: LoginGuard, logRefusal: LogRefusal, options: AccessOptions) {
    this.#ports = ports
    this.localToken = new LocalToken(ports)
    this.#passwords = new PasswordCache(ports)
    this.#guard = guard
    this.#logRefusal = logRefusal
    this.#options = options
    this.operators = tables.table('operators', readOperator)
    this.apiKeys = tables.table('api-keys', readApiKey)
    this.ofTenants = options.ofTenants
    this.ssoSessions = new SsoSessions(ports, tables, this.ofTenants.tenants)
    this.#revoked = new RevokedTokens(ports.clock, tables)
    this.#tokenKey = new TokenKey(ports, tables, options.secrets)
  }

  /** Resolves once requests can be authenticated. */
  async start(): Promise<void> {
    const changed = (): void => {
      for (const watcher of this.#watchers) watcher()
    }
    this.ofTenants.watch(changed)
    await Promise.all([this.operators, this.apiKeys, this.ssoSessions, this.#revoked].map((table) => table.watch(changed)))
    await this.#tokenKey.start(changed)
    await ensureFirstOperator(this, this.#ports, this.#options.adminPassword)
    this.#isStarted = true
  }

  async stop(): Promise<void> {
    this.#isStarted = false
  }

  /** Reports changes of tenants, operators, API keys and logins, made on any node, until the returned function is called. */
  watch(changed: () => void): () => void {
    this.#watchers.add(changed)
    return () => void this.#watchers.delete(changed)
  }

  /** Finds an operator by its login name, by default only while its tenant is active. */
  findOperator(name: string, includesSuspended = false): Account<Operator> | undefined {
    return findAccount(name, this.operators, this.ofTenants.operators, includesSuspended)
  }

  findKey(name: string): Account<ApiKey> | undefined {
    return findAccount(name, this.apiKeys, this.ofTenants.apiKeys)
  }

  async login(userName: string, password: string, address: string): Promise<Login> {
    this.#requireStarted()
    const login = await this.#attempt(userName, password, address)
    if (login.kind === 'throttled') await sleep(this.#ports.clock, THROTTLED_MS)
    return login
  }

  /** Ends the caller's token on every node. Rejects with conflict for credentials that no login has issued. */
  async logout({ name, login, session }: Caller): Promise<void> {
    if (session === undefined)
      throw new PlatformError(ERROR_CODES.conflict, 'only the token of a login can be logged out; to end an API key, delete it')
    if (login === 'sso') await this.ssoSessions.revoke(session.id)
    else
      await this.#revoked.add(session.id, { revision: this.findOperator(name, true)?.entry.revision ?? '', expiresMs: session.expiresMs })
  }

  /** Adds a login to the audit log. A refused one has the login method 'none'. */
  recordLogin(actor: AuditActor, outcome: string, parameters?: object): void {
    this.#options.audit.record({ ...actor, api: 'admin', action: 'login', target: '', parameters }, outcome)
  }

  async #attempt(userName: string, password: string, address: string): Promise<Login> {
    if (this.#logins >= LOGINS_MAX) return { kind: 'throttled' }
    this.#logins++
    try {
      if ((await this.#guard.begin(address, userName)) !== 'go') return { kind: 'throttled' }
      let login: Login | undefined
      try {
        login = await this.#check(userName, password, address)
      } finally {
        this.#guard.end(address, userName, login === undefined ? 'undecided' : login.kind === 'accepted' ? 'right' : 'wrong')
      }
      return login
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.quotaExceeded)) return { kind: 'throttled' }
      throw error
    } finally {
      this.#logins--
    }
  }

  async #check(userName: string, password: string, address: string): Promise<Login> {
    const { entry: operator, tenant } = this.findOperator(userName) ?? {}
    const [hash, given] = [operator?.password ?? DUMMY_HASH, Buffer.from(password)]
    const stored = parseStoredPassword(hash)
    const isValid =
      stored !== undefined && (await this.#passwords.check(userName, hash, given, () => verifyPassword(this.#ports.hashing, given, stored)))
    if (operator === undefined || !isValid) {
      this.#logRefusal({ clientId: undefined, address }, 'a login to the admin API is refused', { operator: userName })
      // An unknown name may be a password that was typed into the wrong field.
      this.recordLogin({ actor: operator === undefined ? '' : userName, login: 'none', address, tenant }, ERROR_CODES.notAuthenticated.name)
      return { kind: 'refused' }
    }
    this.recordLogin({ actor: userName, login: 'password', address, tenant }, OUTCOME.done)
    const expiresMs = this.#ports.clock.realtime() + this.#options.tokenLifetimeMs
    return { kind: 'accepted', token: this.#tokenOf(userName, operator, expiresMs), expiresMs, operator, tenant }
  }

  /**
   * Returns the caller of an Authorization header, or undefined if the credentials are invalid or expired. Throws notReady during
   * startup, except for the local token on a route that `worksWhileStarting`.
   */
  async identify(authorization: string, address: string, use: CredentialUse = {}): Promise<Caller | undefined> {
    const caller = this.identifyIssued(authorization, address, use)
    if (caller !== undefined) return caller
    const bearer = bearerOf(authorization)
    const token = this.#readToken(bearer)
    if (token?.revision === SSO_REVISION) {
      // Another node may have opened the session a moment ago.
      await this.ssoSessions.refresh(token.name)
      return this.#byToken(bearer, address, use)
    }
    return token === undefined && isJwt(bearer) ? await this.#options.byAccessToken?.(bearer, address, use) : undefined
  }

  /** Like `identify`, but only for credentials that this cluster issued, which need no other system. */
  identifyIssued(authorization: string, address: string, use: CredentialUse = {}): Caller | undefined {
    const [, scheme = '', credentials = ''] = /^(\w+) +(\S+)$/.exec(authorization.trim()) ?? []
    const isLocal = scheme.toLowerCase() === 'bearer' && this.localToken.matches(credentials)
    if (!(isLocal && use.worksWhileStarting === true)) this.#requireStarted()
    if (isLocal) return { name: FIRST_OPERATOR, role: 'admin', address, login: 'local' }
    switch (scheme.toLowerCase()) {
      case 'bearer':
        return credentials.includes(':') ? this.#byKey(credentials.split(':'), address) : this.#byToken(credentials, address, use)
      case 'basic':
        return this.#byKey(Buffer.from(credentials, 'base64').toString().split(':'), address)
      default:
        return undefined
    }
  }

  /** The Authorization header for a request that is forwarded. Other nodes do not know the local token, so it is exchanged for a signed one. */
  forwardedAuthorization(authorization: string): string {
    if (!this.localToken.matches(bearerOf(authorization))) return authorization
    return `Bearer ${this.#tokenOf(FIRST_OPERATOR, { revision: LOCAL_REVISION }, this.now() + this.#options.tokenLifetimeMs)}`
  }

  /** Stores the session of a person whom the issuer has authenticated, and returns its token. */
  async openSsoSession(
    person: Omit<NewSsoSession, 'createdMs' | 'expiresMs'>,
  ): Promise<{ readonly token: string; readonly expiresMs: number }> {
    const createdMs = this.now()
    const expiresMs = createdMs + this.#options.tokenLifetimeMs
    const id = await this.ssoSessions.open({ ...person, createdMs, expiresMs })
    return { token: this.#tokenOf(id, { revision: SSO_REVISION }, expiresMs), expiresMs }
  }

  /** An HMAC that only the cluster's nodes can compute. Each purpose has a key of its own, so no digest is the signature of a token. */
  digest(purpose: string, content: string): Buffer {
    this.#requireStarted()
    return this.#ports.hashing.hmac('sha256', this.#sign(`key for ${purpose}`), content)
  }

  /** Creates an API key and returns its secret, of which only a hash is stored. */
  async createKey(keys: Accounts<ApiKey>, name: string, key: Omit<ApiKey, 'secretHash' | 'createdMs'>): Promise<string> {
    const secret = this.#ports.random.bytes(KEY_BYTES).toString('hex')
    const isNew = await keys.add(name, { ...key, secretHash: this.#hashOf(secret), createdMs: this.now() })
    if (!isNew) throw new PlatformError(ERROR_CODES.conflict, `API key '${name}' already exists`)
    return secret
  }

  /** Builds an operator record without storing it. Rejects with quotaExceeded when too many passwords are being hashed. */
  async prepare(role: Operator['role'], password: string, createdMs = this.now()): Promise<Operator> {
    const { random, hashing } = this.#ports
    const { cost, salt, key } = await hashWithScrypt(hashing, Buffer.from(password), random.bytes(SALT_BYTES))
    return {
      role,
      password: formatStoredPassword({ kind: 'scrypt', cost, salt, key }),
      revision: random.bytes(8).toString('hex'),
      createdMs,
    }
  }

  #requireStarted(): void {
    if (!this.#isStarted) throw new PlatformError(ERROR_CODES.notReady, 'the node is starting: try again in a moment')
  }

  /** Undefined unless the cluster has signed the token, and it has not expired. */
  #readToken(token: string): z.infer<typeof TOKEN> | undefined {
    const { hashing } = this.#ports
    const [content = '', signature = ''] = token.split('.')
    const given = Buffer.from(signature, 'base64url')
    if (!this.#tokenKey.verifying.some((key) => hashing.isEqual(given, hashing.hmac('sha256', key, content)))) return undefined
    const { data } = TOKEN.safeParse(JSON.parse(Buffer.from(content, 'base64url').toString()))
    return data !== undefined && data.expires * 1000 > this.now() ? data : undefined
  }

  #byToken(token: string, address: string, use: CredentialUse): Caller | undefined {
    const data = this.#readToken(token)
    if (data === undefined) return undefined
    const { name, revision, expires, id = `${revision} ${expires}` } = data
    const expiresMs = expires * 1000
    if (revision === SSO_REVISION) {
      const caller = this.ssoSessions.callerOf(name, address, use)
      return caller && { ...caller, session: { id: name, expiresMs } }
    }
    if (revision === LOCAL_REVISION) return { name, role: 'admin', address, login: 'local' }
    const found = this.findOperator(name, use.worksWhileSuspended)
    if (found?.entry.revision !== revision || this.#revoked.has(id)) return undefined
    return { name, role: found.entry.role, address, login: 'password', session: { id, expiresMs }, ...inTenant(found) }
  }

  #byKey([name = '', secret = '']: readonly string[], address: string): Caller | undefined {
    const found = this.findKey(name)
    if (found === undefined) return undefined
    const { entry: key } = found
    if (key.expiresMs !== 0 && key.expiresMs <= this.now()) return undefined
    const isValid = this.#ports.hashing.isEqual(Buffer.from(this.#hashOf(secret)), Buffer.from(key.secretHash))
    return isValid ? { name: `key ${name}`, role: key.role, address, login: 'api-key', ...inTenant(found) } : undefined
  }

  #tokenOf(name: string, { revision }: Pick<Operator, 'revision'>, expiresMs: number): string {
    const id = this.#ports.random.bytes(TOKEN_ID_BYTES).toString('hex')
    const content = Buffer.from(JSON.stringify({ name, revision, expires: Math.floor(expiresMs / 1000), id })).toString('base64url')
    return `${content}.${this.#sign(content).toString('base64url')}`
  }

  #sign(content: string): Buffer {
    return this.#ports.hashing.hmac('sha256', this.#tokenKey.signing, content)
  }

  #hashOf(secret: string): string {
    return this.#ports.hashing.hash('sha256', Buffer.from(secret)).toString('hex')
  }

  now(): number {
    return Math.floor(this.#ports.clock.realtime())
  }
}
