// SPDX-License-Identifier: Apache-2.0
// Opens the scope of each authenticated client, and holds the scopes of the publishers that have no connection.

import type { Config } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import { type AuditInput, type AuditRecorder, OUTCOME } from '#contract/client/audit'
import { EntryPointTraffic, type ProtocolTraffic } from '../metric/protocol-traffic.ts'
import type { Access } from '../security/access.ts'
import type { Principal } from '../security/access-rule.ts'
import type { Ban } from '../security/ban-list.ts'
import type { DeferredPermissions } from '../security/deferred-permissions.ts'
import type { Flapping } from '../security/flapping.ts'
import type { Security } from '../security/security.ts'
import { ClientScope, type ScopeClient, type ScopeDeps } from './client-scope.ts'
import { type EntryKind, EntryPoint } from './entry-point.ts'

export interface ScopesDeps extends ScopeDeps {
  readonly logger: Logger
  readonly audit: Pick<AuditRecorder, 'record'>
  readonly deferredPermissions: Pick<DeferredPermissions, 'start' | 'mayPublish'>
  readonly flapping: Flapping
  readonly traffic: ProtocolTraffic
}

export type Opened =
  | { readonly kind: 'opened'; readonly scope: ClientScope }
  | { readonly kind: 'banned'; readonly ban: Ban }
  | { readonly kind: 'flapping' }
  | { readonly kind: 'quota'; readonly reason: string; readonly isRate: boolean }

/** How a login counts towards its tenant's connections: as one more, in place of the client's previous one, or, over HTTP, not at all. */
export type Occupancy = 'adds' | 'replaces' | 'none'

const NO_CLIENT: ScopeClient = Object.freeze({ reauthorize: () => {} })

export class ClientScopes {
  /** Authenticates clients, before they have a scope. */
  readonly security: Security
  /** For the admin API and HTTP ingest. */
  readonly http: ClientScope
  /** For the other source connectors. */
  readonly connector: ClientScope
  /** For messages that were acknowledged earlier: will messages, delayed messages, committed half messages and dead letters. */
  readonly deferred: ClientScope
  readonly deferredPermissions: ScopesDeps['deferredPermissions']
  readonly #deps: ScopesDeps
  readonly #entries = new Map<string, EntryPoint>()
  #config: Config
  /** The missed rules that are already in the log. */
  #warned = new Set<string>()

  constructor(deps: ScopesDeps, config: Config) {
    this.#deps = deps
    this.#config = config
    this.security = deps.security
    this.deferredPermissions = deps.deferredPermissions
    this.http = new ClientScope(deps, this.#entryOf('http', 'trusted'), NO_CLIENT)
    this.connector = new ClientScope(deps, this.#entryOf('connector', 'trusted'), NO_CLIENT)
    this.deferred = new ClientScope(deps, new EntryPoint('deferred', 'deferred', new EntryPointTraffic(), config), NO_CLIENT)
  }

  reload(config: Config): void {
    this.#config = config
    for (const entry of this.#entries.values()) entry.reload(config)
  }

  /** Counts a connect against its address, before authentication. Returns false if the address or the claimed identity is flapping. */
  screen(protocol: string, claimed: Principal): boolean {
    if (!this.#entryOf(protocol).detectsFlapping) return true
    const isAdmitted = this.#deps.flapping.receive(claimed.address, flappingIdOf(protocol, claimed), claimed.userName)
    if (!isAdmitted) this.#deps.limits.flapping.add(1)
    return isAdmitted
  }

  /**
   * Admits an authenticated client. The caller closes the scope when the client leaves. An id that the broker has assigned never
   * returns, so it is not counted for flapping.
   */
  open(protocol: string, access: Access, client: ScopeClient, isIdAssigned = false, occupancy: Occupancy = 'adds'): Opened {
    const { security, flapping, limits } = this.#deps
    const { principal } = access
    const entry = this.#entryOf(protocol)
    const ban = security.banOf(principal)
    if (ban !== undefined) return { kind: 'banned', ban }
    if (entry.detectsFlapping && !isIdAssigned && !flapping.admit(flappingIdOf(protocol, principal), principal.userName)) {
      limits.flapping.add(1)
      return { kind: 'flapping' }
    }
    const quota = occupancy === 'none' ? undefined : this.#deps.quota
    const exceeded = quota?.connect(occupancy === 'replaces')
    if (quota !== undefined && exceeded !== undefined)
      return { kind: 'quota', reason: quota.refuse(exceeded), isRate: exceeded === 'connectRate' }
    if (this.#config.audit.clientLogins) this.#deps.audit.record(loginEntry(protocol, principal), OUTCOME.done)
    const scope = new ClientScope(this.#deps, entry, client, access)
    if (quota !== undefined) scope.countsAs = 'connected'
    return { kind: 'opened', scope }
  }

  /** Logs each configured rule that misses one of the open `protocols`, once. */
  warnOfMissedRules(protocols: readonly string[]): void {
    const before = this.#warned
    this.#warned = new Set()
    for (const protocol of protocols)
      for (const [rule, key] of this.#entryOf(protocol).missedRules(this.#config)) {
        this.#warned.add(`${protocol} ${key}`)
        if (!before.has(`${protocol} ${key}`))
          this.#deps.logger.log('warn', 'a configured rule does not apply to an open protocol', { protocol, rule, advice: `set ${key}` })
      }
  }

  #entryOf(name: string, kind: EntryKind = 'client'): EntryPoint {
    let entry = this.#entries.get(name)
    if (entry === undefined) {
      entry = new EntryPoint(name, kind, this.#deps.traffic.of(name), this.#config)
      this.#entries.set(name, entry)
    }
    return entry
  }
}

const loginEntry = (protocol: string, { userName, address }: Principal): AuditInput => ({
  api: 'client',
  action: 'login',
  target: protocol,
  actor: userName ?? '',
  login: userName === undefined ? 'none' : 'client',
  address,
})

/** Bounds the memory of the flapping counters. */
const LABEL_LENGTH_MAX = 256

/** Many clients share a label, such as their library's default, so a label counts per address. No MQTT client id has a NUL. */
const flappingIdOf = (protocol: string, { clientId, isIdLabel, address }: Principal): string =>
  isIdLabel === true ? [protocol, address, clientId.slice(0, LABEL_LENGTH_MAX)].join('\0') : clientId
