// SPDX-License-Identifier: Apache-2.0
// What a change of the ACL allows that was denied, and which new rules can never decide. Both come from asking the protocols' real access
// checks about sample clients and names.
import { LoopShare } from '#base/async/loop-share'
import { isSame } from '#base/config/same-value'
import type { RuleRow } from '#base/config/security-table'
import { covers, filterLevels } from '#base/filter-relation'
import type { Clock } from '#base/port/clock'
import type { Effect } from '#contract/change/effect'
import { listNames } from '#contract/change/name-list'
import type { AccessChecker, AccessRequest } from './access-checker.ts'
import { decideAccess } from './access-decision.ts'
import { AccessPolicy } from './access-policy.ts'
import { AccessRule, type Principal } from './access-rule.ts'
import { conditionsIn, isRegexSample, OTHER, sampleFilters, sampleNames, samplePrincipals, withSamples } from './access-samples.ts'
import { protectsKafkaTopics, type SecuritySettings } from './security-settings.ts'
import type { TenantClaims } from './tenant-claims.ts'

/** Bounds a comparison to about a second, because a file may have a hundred thousand rules. A check costs one, plus its share of rules. */
const WORK_MAX = 400_000
const RULES_PER_WORK = 16
const CLIENTS_SHOWN_MAX = 10
/** Checking whether a rule is shadowed builds the list twice more. */
const SHADOW_CHECK = { addedMax: 8, rulesMax: 2_000 }

/** The settings besides the rules that decide requests. */
const DEFAULTS = ['aclDefault', 'kafkaAclScope', 'allowReplay', 'clusterAdmins'] as const
const EVERYTHING: RuleRow = { permission: 'allow', action: 'all' }
const TOO_LARGE: Effect = { kind: 'access-widens', message: 'the ACL is too large to check the change, which may allow what was denied' }

export interface RuleComparisonDeps {
  readonly clock: Clock
  readonly claims: TenantClaims
  readonly checkers: readonly AccessChecker[]
}

interface Probe {
  readonly principal: Principal
  readonly filter: string
  readonly checker: AccessChecker
  readonly request: AccessRequest
}

/** The indexes of each list's rules between the start and the end that both have in common. */
export function changedPlaces(before: readonly RuleRow[], after: readonly RuleRow[]): Record<'removed' | 'added', readonly number[]> {
  const shorter = Math.min(before.length, after.length)
  let [head, tail] = [0, 0]
  while (head < shorter && isSame(before[head], after[head])) head++
  while (head + tail < shorter && isSame(before.at(-1 - tail), after.at(-1 - tail))) tail++
  const placesIn = ({ length }: readonly RuleRow[]) => Array.from({ length: length - head - tail }, (_, at) => head + at)
  return { removed: placesIn(before), added: placesIn(after) }
}

export const haveOtherDefaults = (before: SecuritySettings, after: SecuritySettings): boolean =>
  DEFAULTS.some((key) => !isSame(before[key], after[key])) || protectsKafkaTopics(before) !== protectsKafkaTopics(after)

export async function wideningEffects(
  deps: RuleComparisonDeps,
  before: SecuritySettings,
  after: SecuritySettings,
): Promise<readonly Effect[]> {
  const { removed, added } = changedPlaces(before.acl, after.acl)
  const isReordered = (before.overridingCount ?? 0) < (after.overridingCount ?? 0) && (after.permissions?.length ?? 0) > 0
  const causes = [
    ...(haveOtherDefaults(before, after) ? [EVERYTHING] : []),
    ...removed.flatMap((place) => before.acl[place] ?? []).filter(({ permission }) => permission === 'deny'),
    ...added.flatMap((place) => after.acl[place] ?? []).filter(({ permission }) => permission === 'allow'),
    ...(isReordered ? after.acl.slice(0, after.overridingCount).filter(({ permission }) => permission === 'allow') : []),
  ]
  if (causes.length === 0) return []
  const was = await AccessPolicy.inTurns(deps.clock, withSamples(before), deps.claims)
  const is = await AccessPolicy.inTurns(deps.clock, withSamples(after), deps.claims)
  const gains: Probe[] = []
  const isComplete = await new Prober(deps, [before, after], [was, is]).run(causes, (probe, [wasAllowed, isAllowed]) => {
    if (isAllowed && !wasAllowed) gains.push(probe)
  })
  return isComplete || gains.length > 0 ? describeGains(gains) : [TOO_LARGE]
}

/** A rule never decides if the rules before it give every verdict that it would, or the opposite. */
export async function shadowingEffects(
  deps: RuleComparisonDeps,
  before: SecuritySettings,
  after: SecuritySettings,
  nameOfRule: (place: number) => string,
): Promise<readonly Effect[]> {
  const { added } = changedPlaces(before.acl, after.acl)
  if (added.length > SHADOW_CHECK.addedMax || after.acl.length > SHADOW_CHECK.rulesMax) return []
  const effects: Effect[] = []
  for (const place of added.filter((index) => index > 0)) {
    const rule = after.acl[place] as RuleRow
    const aclDefault = rule.permission === 'allow' ? 'deny' : 'allow'
    const upTo = (end: number): SecuritySettings => ({
      ...after,
      acl: after.acl.slice(0, end),
      aclDefault,
      bindings: [],
      permissions: [],
    })
    const [without, including, alone] = [upTo(place), upTo(place + 1), { ...upTo(0), acl: [rule] }].map(
      (settings) => new AccessPolicy(withSamples(settings), deps.claims),
    ) as [AccessPolicy, AccessPolicy, AccessPolicy]
    const found: { decides?: true; covered?: Probe } = {}
    const prober = new Prober(deps, [upTo(place + 1)], [without, including, alone, alone.with({ acl: [] })])
    const isComplete = await prober.run([rule], (probe, [a, b, c, d]) => {
      if (a !== b) found.decides = true
      else if (c !== d) found.covered ??= probe
    })
    if (!isComplete || found.decides || found.covered === undefined) continue
    const { principal, checker, request } = found.covered
    const { decider } = decideAccess(without, principal, (policy, access) => checker.decide(policy, access, request))
    const first = decider.kind === 'rule' ? nameOfRule(decider.place) : 'another rule'
    effects.push({
      kind: 'no-effect',
      message: `${nameOfRule(place)} never decides, because ${first} comes first and matches all that it does`,
    })
  }
  return effects
}

/** Asks several policies about the same requests. */
class Prober {
  readonly #checkers: readonly AccessChecker[]
  readonly #share: LoopShare
  readonly #versions: readonly SecuritySettings[]
  readonly #policies: readonly AccessPolicy[]
  /** One name for each pattern of the Kafka ACLs on topics. */
  readonly #boundTopics: readonly string[]
  #work = 0

  /** `versions` are the settings as they were written, from which the samples come. */
  constructor({ clock, checkers }: RuleComparisonDeps, versions: readonly SecuritySettings[], policies: readonly AccessPolicy[]) {
    this.#checkers = checkers
    this.#share = new LoopShare(clock)
    this.#versions = versions
    this.#policies = policies
    this.#boundTopics = (versions.at(-1)?.bindings ?? [])
      .filter(({ resourceType, name }) => resourceType === 'topic' && name !== '*')
      .map(({ name, patternType }) => (patternType === 'prefixed' ? name + OTHER.level : name))
  }

  /** Probes the requests that the `rules` can match. Resolves with false if the budget ran out. */
  async run(rules: readonly RuleRow[], onVerdicts: (probe: Probe, verdicts: readonly boolean[]) => void): Promise<boolean> {
    for (const [rule, principal] of this.#clientsOf(rules)) {
      await this.#share.enter()
      if (++this.#work > WORK_MAX) return false
      const own = rule.forClient(principal)
      if (own === undefined) continue
      const others = this.#policies.flatMap(({ list }) => list.rulesFor(principal).map((found) => found.rule))
      const exact = new Set(others.flatMap(({ exact = [] }) => exact.map(({ filter }) => filter)))
      const filters = others.flatMap(({ named = [] }) => named.map(({ filter }) => filter))
      const ownFilters = (own.exact ?? own.patterns)?.map(({ filter }) => filter)
      const accesses = this.#policies.map((policy) => [policy, policy.accessOf(principal)] as const)
      for (const filter of new Set(sampleFilters(ownFilters, [...filters, ...exact, ...this.#boundTopics]))) {
        for (const name of exact.has(filter) ? [filter, ...sampleNames(filter)] : sampleNames(filter))
          for (const checker of this.#checkers)
            for (const request of checker.requestsOn(name)) {
              this.#work += 1 + others.length / RULES_PER_WORK
              const verdicts = accesses.map(([policy, access]) => checker.decide(policy, access, request))
              onVerdicts({ principal, filter, checker, request }, verdicts)
            }
        if (this.#work > WORK_MAX) return false
        await this.#share.enter()
      }
    }
    return true
  }

  /** The least specific clients of all rules come first, so that an incomplete search has the widest effects. */
  *#clientsOf(rules: readonly RuleRow[]): Iterable<readonly [AccessRule, Principal]> {
    const latest = this.#versions.at(-1) as SecuritySettings
    const admitsAnonymous = [latest, ...latest.admissions, ...latest.kafkaAdmissions].some(({ allowAnonymous }) => allowAnonymous === true)
    const probed = withSamples({ ...latest, acl: rules, permissions: [] }).acl.map((rule) => new AccessRule(rule))
    const seen = new Set<string>()
    for (const other of conditionsIn(this.#versions))
      for (const [at, rule] of rules.entries()) {
        this.#work += 1 / RULES_PER_WORK
        for (const principal of samplePrincipals(rule, other, admitsAnonymous)) {
          const { size } = seen
          if (seen.add(JSON.stringify([at, principal])).size > size) yield [probed[at] as AccessRule, principal]
        }
      }
  }
}

/** One effect for the clients that gain the same. Leaves out what a client gains just as everybody does. */
function describeGains(gains: readonly Probe[]): readonly Effect[] {
  const shown = (filter: string): string =>
    filter
      .replaceAll(OTHER.user, '%u')
      .replaceAll(OTHER.clientId, '%c')
      .replace(/^\+\/#$/, '#')
  const gainOf = ({ principal: { userName = '\0', clientId }, filter, request }: Probe): string =>
    `${request.action} ${filter.replaceAll(userName, '%u').replaceAll(clientId, '%c')}`
  const ofAnyone = gains.filter(({ principal }) => describeClient(principal) === ANY_USER)
  const general = new Set(ofAnyone.flatMap((gain) => [gainOf(gain), `${gain.request.action} ${gain.filter}`]))
  const byClient = new Map<string, { readonly actions: Set<string>; readonly filters: Set<string> }>()
  for (const gain of gains) {
    const client = describeClient(gain.principal)
    if (client !== ANY_USER && (general.has(gainOf(gain)) || general.has(`${gain.request.action} ${gain.filter}`))) continue
    const own = byClient.get(client) ?? { actions: new Set(), filters: new Set() }
    own.actions.add(gain.request.action)
    own.filters.add(shown(gain.filter))
    byClient.set(client, own)
  }
  const messages = Array.from(
    byClient,
    ([client, { actions, filters }]) => `${client} gains access to ${listNames(widest([...filters]))} (${[...actions].join(', ')})`,
  )
  const more = messages.length > CLIENTS_SHOWN_MAX ? [`${messages.length - CLIENTS_SHOWN_MAX} further kinds of clients gain access`] : []
  return [...messages.slice(0, CLIENTS_SHOWN_MAX), ...more].map((message) => ({ kind: 'access-widens', message }))
}

/** Leaves out the filters that one of the first few covers, and prefixed forms of them. */
function widest(filters: readonly string[]): readonly string[] {
  const first = filters.slice(0, CLIENTS_SHOWN_MAX)
  const innerOf = (filter: string) => filterLevels(filter.replace(/^\$(share\/[^/]*|replay)\//, ''))
  return filters.filter((filter, at) => !first.some((other, place) => place < at && covers(filterLevels(other), innerOf(filter))))
}

const ANY_USER = 'any client'

function describeClient({ userName, clientId, address, listener, groups }: Principal): string {
  const user = userName === OTHER.user ? ANY_USER : describeUser(userName)
  const id = clientId === OTHER.clientId ? '' : isRegexSample(clientId) ? ' with a matching client id' : ` with the client id '${clientId}'`
  const group = typeof groups === 'object' && groups.length > 0 ? ` in the group ${listNames(groups)}` : ''
  return `${user}${id}${group}${address && ` at ${address}`}${listener === undefined ? '' : ` on the listener '${listener}'`}`
}

function describeUser(userName: string | undefined): string {
  if (userName === undefined) return 'an anonymous client'
  if (userName === OTHER.restrictedUser) return 'a user with RabbitMQ permissions'
  return isRegexSample(userName) ? 'a user that user_regex matches' : `the user '${userName}'`
}
