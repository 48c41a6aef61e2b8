// SPDX-License-Identifier: Apache-2.0
// Opens the configured external authentication sources. A source that a reload leaves unchanged keeps its connections and cache.

import { type AuthenticationSettings, SOURCE_LISTS } from '#base/config/authentication'
import { isSame } from '#base/config/same-value'
import { JWT_ALGORITHMS, SOURCE_DEFAULTS } from '#base/config/section/authentication-schema'
import type { Ports } from '#base/port/ports'
import type { SourceLimits } from '#base/port/source-client'
import { redactor, secretsOfUrl } from '#base/secret/redaction'
import { TOKEN_QUEUE_MAX } from '#base/token/token'
import { FileKey, PublishedKeys, SecretKey, type TokenKeys } from '#base/token/token-keys'
import type { Credentials } from '../authenticator.ts'
import { BoundedSource, type SourceBounds } from './bounded-source.ts'
import { DirectorySource } from './directory-source.ts'
import { RecordSource } from './record-source.ts'
import type { HashForm } from './stored-hash.ts'
import { type AccountFactory, TokenSource } from './token-source.ts'
import type { UserSource } from './user-source.ts'
import { WebSource } from './web-source.ts'

export type SourcePorts = Pick<Ports, 'clock' | 'random' | 'hashing' | 'logger' | 'files' | 'sources' | 'authenticationSources'>

type Row<L extends (typeof SOURCE_LISTS)[number]> = AuthenticationSettings[L][number]

/** The settings common to sources that are queried per login. */
type CommonSettings = Pick<Row<'http'>, 'name' | 'timeout' | 'connections' | 'cache'>

interface OpenSource {
  readonly list: string
  readonly row: object
  readonly revision: string
  readonly authenticator: BoundedSource
}

const ANSWER_BYTES_MAX = 64 * 1024
const KEY_SET_BYTES_MAX = 256 * 1024
/** Signatures are verified in the thread pool, where disk writes must not queue behind many of them. */
const TOKENS_AT_ONCE = 64
const SECRET_BYTES = 32

export class SourceSet {
  readonly #ports: SourcePorts
  readonly #waitingMax: number
  readonly #secret: Buffer
  #open: ReadonlyMap<string, OpenSource> = new Map()

  /** `waitingMax`: clients that may wait for one source. */
  constructor(ports: SourcePorts, waitingMax: number) {
    this.#ports = ports
    this.#waitingMax = waitingMax
    this.#secret = ports.random.bytes(SECRET_BYTES)
  }

  get size(): number {
    return this.#open.size
  }

  find(name: string): BoundedSource | undefined {
    return this.#open.get(name)?.authenticator
  }

  /** An HMAC of the source's settings other than timeout, connections and cache; undefined for an unknown source. */
  revisionOf(name: string): string | undefined {
    return this.#open.get(name)?.revision
  }

  reload(settings: AuthenticationSettings): void {
    const before = this.#open
    const open = new Map<string, OpenSource>()
    for (const list of SOURCE_LISTS) {
      for (const row of settings[list]) {
        const known = before.get(row.name)
        open.set(row.name, known?.list === list && isSame(known.row, row) ? known : this.#openSource(settings, list, row))
      }
    }
    this.#open = open
    for (const [name, { authenticator }] of before) if (open.get(name)?.authenticator !== authenticator) authenticator.close()
  }

  close(): void {
    for (const { authenticator } of this.#open.values()) authenticator.close()
    this.#open = new Map()
  }

  #openSource(settings: AuthenticationSettings, list: (typeof SOURCE_LISTS)[number], row: Row<(typeof SOURCE_LISTS)[number]>): OpenSource {
    const { timeout: _, connections: __, cache: ___, ...identitySettings } = row as CommonSettings
    const revision = this.#ports.hashing.hmac('sha256', this.#secret, JSON.stringify([list, identitySettings])).toString('base64')
    const accept: AccountFactory = (userName, { superuser, rules }, token = { expiresAtMs: Number.POSITIVE_INFINITY }) => ({
      kind: 'accepted',
      account: { userName, source: 'outside', superuser, revision, stored: undefined, outside: { origin: row.name, rules, ...token } },
    })
    const index = (settings[list] as readonly object[]).indexOf(row)
    const { source, bounds } = this.#sourceOf(settings, list, index, accept)
    const deps = { clock: this.#ports.clock, hashing: this.#ports.hashing, secret: this.#secret, redact: redactor(credentialsOf(row)) }
    return { list, row, revision, authenticator: new BoundedSource(row.name, source, bounds, deps) }
  }

  #sourceOf(
    settings: AuthenticationSettings,
    list: (typeof SOURCE_LISTS)[number],
    index: number,
    accept: AccountFactory,
  ): { readonly source: UserSource; readonly bounds: SourceBounds } {
    const { authenticationSources: sources = this.#ports.sources } = this.#ports
    const rowOf = <L extends typeof list>(name: L): Row<L> => settings[name][index] as Row<L>
    switch (list) {
      case 'jwt': {
        const row = rowOf('jwt')
        // Verifying a token needs no request unless the keys are missing, and then all logins share one.
        return {
          source: this.#tokens(row, accept),
          bounds: { ...this.#boundsOf(row), inFlightMax: TOKENS_AT_ONCE, waitingMax: Math.max(this.#waitingMax, TOKEN_QUEUE_MAX) },
        }
      }
      case 'http': {
        const row = rowOf('http')
        const limits = limitsOf(row)
        const http = sources.http({ ...limits, answerBytesMax: ANSWER_BYTES_MAX })
        const web = { url: row.url, authorization: row.authorization, timeoutMs: limits.timeoutMs }
        return { source: new WebSource(web, http, accept), bounds: this.#boundsOf(row) }
      }
      case 'sql': {
        const row = rowOf('sql')
        const { statement, values } = parameterize(row.query, row.url.startsWith('postgres'))
        const client = sources.sql(row.url, statement, limitsOf(row))
        return {
          source: new RecordSource(client, { values, isNamed: true }, formOf(row), this.#ports, accept),
          bounds: this.#boundsOf(row),
        }
      }
      case 'redis': {
        const row = rowOf('redis')
        const prefix = row.key.slice(0, -PLACEHOLDER_LENGTH)
        const values = ({ userName }: Credentials): readonly string[] => [prefix + userName]
        const client = sources.redis(row.url, limitsOf(row))
        return {
          source: new RecordSource(client, { values, isNamed: false }, formOf(row), this.#ports, accept),
          bounds: this.#boundsOf(row),
        }
      }
      case 'ldap': {
        const row = rowOf('ldap')
        const { url, base, bindDn, bindPassword, userAttribute = 'uid', filter = '(objectClass=*)' } = row
        const client = sources.ldap({ url, base, bindDn, bindPassword, userAttribute, filter }, limitsOf(row))
        return { source: new DirectorySource(client, accept), bounds: this.#boundsOf(row) }
      }
    }
  }

  #tokens(row: Row<'jwt'>, accept: AccountFactory): UserSource {
    const {
      algorithms = JWT_ALGORITHMS,
      issuer,
      audience,
      userClaim = 'sub',
      rightsClaim,
      rightsRequired,
      groupsClaim,
      expiryRequired = true,
      leeway: leewayMs = SOURCE_DEFAULTS.leewayMs,
    } = row
    const settings = {
      name: row.name,
      algorithms,
      issuer,
      audience,
      userClaim,
      rightsClaim,
      rightsRequired,
      groupsClaim,
      expiryRequired,
      leewayMs,
      tenantClaim: row.tenantClaim,
      tenants: row.tenants,
    }
    return new TokenSource(settings, this.#keysOf(row), this.#ports, accept)
  }

  #keysOf({ secret, publicKey, jwksUrl, issuer = '', ...row }: Row<'jwt'>): TokenKeys {
    const { authenticationSources: sources = this.#ports.sources } = this.#ports
    if (secret !== undefined) return new SecretKey(Buffer.from(secret))
    if (publicKey !== undefined) return new FileKey(publicKey, this.#ports)
    const limits = { ...limitsOf(row), connectionsMax: 1, answerBytesMax: KEY_SET_BYTES_MAX }
    return new PublishedKeys(jwksUrl === undefined ? { issuer } : { jwksUrl }, limits.timeoutMs, sources.http(limits), this.#ports.clock)
  }

  #boundsOf(row: CommonSettings): SourceBounds {
    const { timeoutMs, connectionsMax } = limitsOf(row)
    return { timeoutMs, inFlightMax: connectionsMax, waitingMax: this.#waitingMax, cacheMs: row.cache ?? SOURCE_DEFAULTS.cacheMs }
  }
}

/** What a source sends to its server to identify this node. */
const credentialsOf = (row: Partial<Row<'http'> & Row<'ldap'>>): readonly (string | undefined)[] => [
  row.authorization,
  row.bindPassword,
  ...secretsOfUrl(row.url),
]

const limitsOf = ({ timeout, connections }: Omit<CommonSettings, 'name'>): SourceLimits => ({
  timeoutMs: timeout ?? SOURCE_DEFAULTS.timeoutMs,
  connectionsMax: connections ?? SOURCE_DEFAULTS.connections,
})

const formOf = ({ passwordFormat = 'described', iterations = 0 }: Pick<Row<'sql'>, 'passwordFormat' | 'iterations'>): HashForm => ({
  format: passwordFormat,
  iterations,
})

const PLACEHOLDER_LENGTH = 2
const PLACEHOLDER = /%[uca]/g

/** Converts placeholders to bind parameters, so that client input never becomes SQL text. */
function parameterize(query: string, isNumbered: boolean): { statement: string; values: (credentials: Credentials) => readonly string[] } {
  const names = query.match(PLACEHOLDER) ?? []
  let count = 0
  const statement = query.replace(/;\s*$/, '').replace(PLACEHOLDER, () => (isNumbered ? `$${++count}` : '?'))
  const values = ({ userName, clientId, address }: Credentials): readonly string[] =>
    names.map((name) => (name === '%u' ? userName : name === '%c' ? clientId : address))
  return { statement, values }
}
