// SPDX-License-Identifier: Apache-2.0
// The access rules in force. They are replaced whole; what was decided under others names another version.
import type { Config } from '#base/config/schema'
import { filterLevels } from '#base/filter-relation'
import { inTurns } from '#base/pace/turns'
import type { Clock } from '#base/port/clock'
import { AccessRule, type ClientRule, type Principal } from './access-rule.ts'
import { ClientRights, decidesSubscribe } from './client-rights.ts'
import { RuleIndex } from './rule-index.ts'

/** Whether a client may subscribe to a filter, and what says so. */
export interface SubscribeDecision {
  readonly allows: boolean
  /** Place among all rules in force; undefined when none matches, and the default holds. */
  readonly place: number | undefined
}

export type AccessSettings = Pick<Config['security'], 'acl' | 'aclDefault'>

/** Rules, found by whom they concern: files with tens of thousands have one or two for each user or client. */
export class RuleSet {
  readonly #fallback: boolean
  readonly #rules: AccessRule[] = []
  /** Places of rules that name neither users nor client ids. */
  readonly #general: number[] = []
  readonly #byUser = new Map<string, number[]>()
  readonly #byClientId = new Map<string, number[]>()
  /** What every client meets of the general rules; undefined when that depends on the client. */
  #common: ClientRule[] | undefined = []
  /** Of the common rules; made for the first client that has no others. */
  #commonIndex: RuleIndex | undefined

  private constructor({ aclDefault }: AccessSettings) {
    this.#fallback = aclDefault === 'allow'
  }

  static of(settings: AccessSettings): RuleSet {
    const set = new RuleSet(settings)
    for (const rule of settings.acl) set.#add(rule)
    return set
  }

  /** The same, without holding up others. */
  static async inTurns(clock: Clock, settings: AccessSettings): Promise<RuleSet> {
    const set = new RuleSet(settings)
    await inTurns(clock, settings.acl, (rule) => set.#add(rule))
    return set
  }

  /** Undefined for a client that may do everything. `own`: rules of the client alone, which come after the others. */
  rightsOf(principal: Principal, own: readonly AccessRule[]): ClientRights | undefined {
    const common = this.#rulesFor(principal)
    const rules = own.length === 0 ? common : [...common, ...own.flatMap((rule) => rule.forClient(principal) ?? [])]
    if (rules.length === 0 && this.#fallback) return undefined
    if (rules !== this.#common) return new ClientRights(rules, this.#fallback)
    this.#commonIndex ??= new RuleIndex(rules)
    return new ClientRights(rules, this.#fallback, this.#commonIndex)
  }

  /** For people: what a client meets in `ClientRights`, with the rule that decides. */
  decideSubscribe(principal: Principal, filter: string, qos: number): SubscribeDecision {
    const levels = filterLevels(filter)
    for (const place of this.#placesFor(principal)) {
      const rule = this.#rules[place]?.forClient(principal)
      if (rule !== undefined && decidesSubscribe(rule, levels, levels, qos)) return { allows: rule.allows, place }
    }
    return { allows: this.#fallback, place: undefined }
  }

  #add(settings: AccessSettings['acl'][number]): void {
    const rule = new AccessRule(settings)
    const place = this.#rules.length
    this.#rules.push(rule)
    if (rule.users !== undefined) enter(this.#byUser, rule.users, place)
    else if (rule.clientIds !== undefined) enter(this.#byClientId, rule.clientIds, place)
    else {
      this.#general.push(place)
      if (rule.ofEverybody === undefined) this.#common = undefined
      else this.#common?.push(rule.ofEverybody)
    }
  }

  #rulesFor(principal: Principal): readonly ClientRule[] {
    const { userName, clientId } = principal
    const ofUser = userName === undefined ? undefined : this.#byUser.get(userName)
    const ofClient = this.#byClientId.get(clientId)
    if (ofUser === undefined && ofClient === undefined && this.#common !== undefined) return this.#common
    return this.#placesFor(principal).flatMap((place) => this.#rules[place]?.forClient(principal) ?? [])
  }

  /** Of the rules that may concern the client, in their order: the first that matches decides. */
  #placesFor({ userName, clientId }: Principal): readonly number[] {
    const ofUser = userName === undefined ? undefined : this.#byUser.get(userName)
    return [...this.#general, ...(ofUser ?? []), ...(this.#byClientId.get(clientId) ?? [])].sort((a, b) => a - b)
  }
}

function enter(index: Map<string, number[]>, names: ReadonlySet<string>, place: number): void {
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

  /** Raised by each change of rules or users. */
  get version(): number {
    return this.#version
  }

  replace(rules: RuleSet): void {
    this.#rules = rules
    this.#version++
  }

  /** Undefined for a client that may do everything. `own`: rules of the client alone, which come after the others. */
  rightsOf(principal: Principal, own: readonly AccessRule[] = NONE): ClientRights | undefined {
    return this.#rules.rightsOf(principal, own)
  }

  decideSubscribe(principal: Principal, filter: string, qos: number): SubscribeDecision {
    return this.#rules.decideSubscribe(principal, filter, qos)
  }
}
