// SPDX-License-Identifier: Apache-2.0
// The active ACL. Rules are replaced atomically, and a version number invalidates cached decisions.

import { inTurns } from '#base/async/turns'
import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import { AccessRule, type ClientRule, type Principal, type RuleSettings } from './access-rule.ts'
import { type AclBinding, AclBindings } from './acl-bindings.ts'
import { ClientPermissions } from './client-permissions.ts'
import { GrantIndex, Grants } from './grants.ts'
import type { PermissionRecord } from './permission-record.ts'
import { RestrictedPermissions } from './restricted-permissions.ts'
import { RuleIndex } from './rule-index.ts'

/** What only the cluster stores. */
export interface ManagedAccess {
  readonly bindings?: readonly AclBinding[]
  readonly permissions?: readonly PermissionRecord[]
  /** How many of the first rules override RabbitMQ permissions. */
  readonly overridingCount?: number
}

export type AccessSettings = Pick<Config['security'], 'acl' | 'aclDefault'> &
  Partial<Pick<Config['security'], 'deniedSubscribe' | 'allowReplay' | 'kafkaAclScope'>> &
  ManagedAccess

/** Rules indexed by user and client id: a large ACL typically has only one or two rules for each. */
export class RuleSet {
  readonly bindings = new AclBindings()
  readonly filtersDelivery: boolean
  readonly allowsReplay: boolean
  readonly allowsByDefault: boolean
  readonly #sharesBindings: boolean
  readonly #rules: AccessRule[] = []
  /** Shared with the sets that succeed this one, which compile only new rules. */
  #compiled = new WeakMap<RuleSettings, AccessRule>()
  readonly #overridingCount: number
  /** By user name. */
  readonly #grants = new Map<string, GrantIndex>()
  /** Indexes of the rules that name neither users nor client ids. */
  readonly #general: number[] = []
  readonly #byUser = new Map<string, number[]>()
  readonly #byClientId = new Map<string, number[]>()
  /** The general rules, resolved once for all clients; undefined if any depends on the client. */
  #common: ClientRule[] | undefined = []
  /** Built lazily, for clients that have only the common rules. */
  #commonIndex: RuleIndex | undefined

  private constructor({ aclDefault, deniedSubscribe, kafkaAclScope, allowReplay = true, overridingCount = 0 }: AccessSettings) {
    this.#overridingCount = overridingCount
    this.#sharesBindings = kafkaAclScope !== 'kafka'
    this.allowsReplay = allowReplay
    this.filtersDelivery = deniedSubscribe === 'filter'
    this.allowsByDefault = aclDefault === 'allow'
  }

  static of(settings: AccessSettings): RuleSet {
    const set = new RuleSet(settings)
    for (const rule of settings.acl) set.#add(rule)
    for (const binding of settings.bindings ?? []) set.bindings.add(binding)
    for (const record of settings.permissions ?? []) set.#addGrants(record)
    return set
  }

  /** Like `of`, but yields to the event loop. */
  static async inTurns(clock: Clock, settings: AccessSettings, previous?: RuleSet): Promise<RuleSet> {
    const set = new RuleSet(settings)
    if (previous !== undefined) set.#compiled = previous.#compiled
    await inTurns(clock, settings.acl, (rule) => set.#add(rule))
    await inTurns(clock, settings.bindings ?? [], (binding) => set.bindings.add(binding))
    await inTurns(clock, settings.permissions ?? [], (record) => set.#addGrants(record))
    return set
  }

  /** Whether Kafka ACLs close any topic to the other protocols. */
  get hasClosedTopics(): boolean {
    return this.#sharesBindings && this.bindings.hasTopics
  }

  /** Undefined for an unrestricted client. The client's `own` rules are evaluated last. */
  permissionsOf(principal: Principal, own: readonly AccessRule[]): ClientPermissions | undefined {
    const common = this.#rulesFor(principal)
    const rules = own.length === 0 ? common : [...common, ...own.flatMap((rule) => rule.forClient(principal) ?? [])]
    const grants = this.#grantsOf(principal)
    if (grants !== undefined) return new RestrictedPermissions(rules, this.#overridingRulesFor(principal), grants)
    if (rules.length === 0 && this.allowsByDefault) return undefined
    if (rules !== this.#common) return new ClientPermissions(rules, this.allowsByDefault)
    this.#commonIndex ??= new RuleIndex(rules)
    return new ClientPermissions(rules, this.allowsByDefault, this.#commonIndex)
  }

  /** The rules that apply to the client, in evaluation order, each with its index among all rules. */
  rulesFor(principal: Principal): readonly { readonly place: number; readonly rule: ClientRule }[] {
    return this.#ruleIndexesFor(principal).flatMap((place) => {
      const rule = this.#rules[place]?.forClient(principal)
      return rule === undefined ? [] : { place, rule }
    })
  }

  #addGrants(record: PermissionRecord): void {
    this.#grants.set(record.userName, new GrantIndex(record))
  }

  #grantsOf(principal: Principal): Grants | undefined {
    const index = principal.userName === undefined ? undefined : this.#grants.get(principal.userName)
    return index && new Grants(index, principal)
  }

  #overridingRulesFor(principal: Principal): readonly ClientRule[] {
    const places = this.#ruleIndexesFor(principal).filter((place) => place < this.#overridingCount)
    return places.flatMap((place) => this.#rules[place]?.forClient(principal) ?? [])
  }

  #add(settings: RuleSettings): void {
    const rule = this.#compiled.get(settings) ?? new AccessRule(settings)
    this.#compiled.set(settings, rule)
    const place = this.#rules.length
    this.#rules.push(rule)
    if (rule.users !== undefined) addToIndex(this.#byUser, rule.users, place)
    else if (rule.clientIds !== undefined) addToIndex(this.#byClientId, rule.clientIds, place)
    else {
      this.#general.push(place)
      if (rule.forAllClients === undefined) this.#common = undefined
      else this.#common?.push(rule.forAllClients)
    }
  }

  #rulesFor(principal: Principal): readonly ClientRule[] {
    const { userName, clientId } = principal
    const ofUser = userName === undefined ? undefined : this.#byUser.get(userName)
    const ofClient = this.#byClientId.get(clientId)
    if (ofUser === undefined && ofClient === undefined && this.#common !== undefined) return this.#common
    return this.#ruleIndexesFor(principal).flatMap((place) => this.#rules[place]?.forClient(principal) ?? [])
  }

  /** Indexes of the rules that may apply to the client, in evaluation order. */
  #ruleIndexesFor({ userName, clientId }: Principal): readonly number[] {
    const ofUser = userName === undefined ? undefined : this.#byUser.get(userName)
    return [...this.#general, ...(ofUser ?? []), ...(this.#byClientId.get(clientId) ?? [])].sort((a, b) => a - b)
  }
}

function addToIndex(index: Map<string, number[]>, names: ReadonlySet<string>, place: number): void {
  for (const name of names) {
    const places = index.get(name)
    if (places === undefined) index.set(name, [place])
    else places.push(place)
  }
}

const NONE: readonly AccessRule[] = Object.freeze([])

export class AccessList {
  #rules: RuleSet
  #version = 1

  constructor(settings: AccessSettings) {
    this.#rules = RuleSet.of(settings)
  }

  /** Incremented by each change of rules or users. */
  get version(): number {
    return this.#version
  }

  get rules(): RuleSet {
    return this.#rules
  }

  get bindings(): AclBindings {
    return this.#rules.bindings
  }

  /** Whether a subscription that is not allowed in full is accepted, and filtered on delivery. */
  get filtersDelivery(): boolean {
    return this.#rules.filtersDelivery
  }

  get hasClosedTopics(): boolean {
    return this.#rules.hasClosedTopics
  }

  get allowsByDefault(): boolean {
    return this.#rules.allowsByDefault
  }

  get allowsReplay(): boolean {
    return this.#rules.allowsReplay
  }

  replace(rules: RuleSet): void {
    this.#rules = rules
    this.#version++
  }

  /** See `RuleSet.permissionsOf`. */
  permissionsOf(principal: Principal, own: readonly AccessRule[] = NONE): ClientPermissions | undefined {
    return this.#rules.permissionsOf(principal, own)
  }

  /** See `RuleSet.rulesFor`. */
  rulesFor(principal: Principal): ReturnType<RuleSet['rulesFor']> {
    return this.#rules.rulesFor(principal)
  }
}
