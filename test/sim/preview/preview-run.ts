// SPDX-License-Identifier: Apache-2.0
// Applies a seeded sequence of changes, and fails if one loses messages or widens access without its preview saying so (D-3501).
import type { Effect } from '#contract/change/effect'
import type { AdminRequest } from '../operation/admin-client.ts'
import type { SimRandom } from '../world/random.ts'
import { SimFailure } from '../world/world.ts'
import { type Installation, SETTLE_MS, SHORT_AGE, sleep, TENANT } from './installation.ts'
import { KEY_GENERATORS } from './key-generators.ts'
import { CLUSTER_ROUTES, OTHER_DRAWN_ROUTES, TENANT_ROUTES, UNDRAWN_ROUTES } from './route-generators.ts'
import { type Holder, TenantState } from './tenant-state.ts'

const STEPS = 10
const HARMLESS_KEYS_PER_STEP = 4
/** The routes with the most code behind their previews. */
const FREQUENT_ROUTES = ['PUT /topic-settings/{name}', 'PUT /rules/{name}', 'PUT /amqp/policies/{name}', 'POST /splits']
/** Their steps set them back, because later steps rely on them. */
const RUN_KEYS = ['security.login_attempts_max', 'kafka.auto_create_topics']
/** A message that concerns all topics, a whole key, a tenant or a virtual host. */
const GENERAL = /'#'|\bchanges from\b|tables change|\b(all|other) topics\b|^(the )?tenant|vhost '\/' (is|and)/

/** Ends the announcement of a default limit, which removes a message only once its last reader is done or gone. */
const SPARES_UNREAD = 'except for unread messages'
/** The holders that are not durable readers. */
const HISTORY = /^(topic|Kafka topic|view) /

const isLoss = ({ kind }: Effect): boolean => kind === 'data-loss' || kind === 'backlog-loss'

export class PreviewViolation extends SimFailure {
  readonly checker: 'unannounced loss' | 'unannounced access'

  constructor(checker: PreviewViolation['checker'], message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}

export interface Change {
  readonly route: string
  readonly request: AdminRequest
  readonly tenant?: string | undefined
  /** Keys that are set back before the backlogs are read, since they may refuse or delay the reader. */
  readonly temporaryKeys?: readonly string[]
  /** Applied before the backlogs are read, since the change itself refuses the readers. */
  readonly undo?: Change
}

export const BRIEF_SUSPENSION: Change = {
  route: 'PUT /tenants/{name}/suspend',
  request: { params: { name: TENANT } },
  undo: { route: 'DELETE /tenants/{name}/suspend', request: { params: { name: TENANT } } },
}

interface Observation {
  readonly holders: readonly Holder[]
  readonly access: readonly string[]
}

/** The mutating routes among `routes`, and the reloadable keys, that have neither a generator nor a reason. */
export const uncovered = (routes: readonly string[]): readonly string[] => [
  ...routes
    .filter(
      (route) => !route.startsWith('GET ') && !(route in TENANT_ROUTES || route in CLUSTER_ROUTES || OTHER_DRAWN_ROUTES.includes(route)),
    )
    .filter((route) => !UNDRAWN_ROUTES.some(([pattern]) => pattern.test(route))),
  ...KEY_GENERATORS.filter(({ draw }) => draw === undefined).map(({ path }) => path),
]

export class PreviewRun {
  /** Every change, with its effects. */
  readonly history: string[] = []
  readonly reached = new Map<string, number>()
  readonly #installation: Installation
  readonly #random: SimRandom
  readonly #states: readonly TenantState[]
  readonly #temporaryKeys = new Set<string>()

  constructor(installation: Installation, random: SimRandom) {
    this.#installation = installation
    this.#random = random
    this.#states = [undefined, TENANT].map((tenant) => new TenantState(installation, tenant))
  }

  /** Applies the given changes, or else drawn ones. */
  async run(given?: readonly Change[]): Promise<void> {
    for (const state of this.#states) await state.createUsers()
    let before = await this.#refill()
    for (let step = 0; step < (given?.length ?? STEPS); step++) {
      const change = given?.[step] ?? this.#draw()
      const effects = [...(await this.#apply(change)), ...(await this.#decideHold(change.tenant))]
      await sleep(this.#installation, SETTLE_MS)
      let access = await this.#each((state) => state.probeAccess())
      for (const [at, granted] of access.entries()) this.#checkAccess(change, effects, before[at]?.access ?? [], granted, at)
      for (const path of change.temporaryKeys ?? []) this.#temporaryKeys.add(path)
      // A rollback can bring back the temporary keys of any earlier step.
      const temporaryKeys = change.route === 'POST /config/rollback' ? [...this.#temporaryKeys] : (change.temporaryKeys ?? [])
      const values = Object.fromEntries(temporaryKeys.map((path) => [path, null]))
      const undo = temporaryKeys.length > 0 ? { route: 'PATCH /config', request: { body: { values } } } : change.undo
      if (undo !== undefined) {
        effects.push(...(await this.#apply(undo)))
        await sleep(this.#installation, SETTLE_MS / 4)
        access = await this.#each((state) => state.probeAccess())
      }
      const holders = await this.#each((state) => state.readBacklogs())
      const losses = holders.map((own, at) => this.#checkBacklogs(effects, before[at]?.holders ?? [], own, at))
      // Some announced losses wait for the next connection, which the refill makes.
      const isRefilled =
        effects.some(isLoss) ||
        losses.includes(true) ||
        holders.flat().some(({ items }, at) => items && !before.flatMap((one) => one.holders)[at]?.items)
      before = isRefilled ? await this.#refill() : holders.map((own, at) => ({ holders: own, access: access[at] ?? [] }))
    }
  }

  /** Limits that are in force act on the new messages before those are observed. */
  async #refill(): Promise<readonly Observation[]> {
    await this.#each((state) => state.fill())
    await sleep(this.#installation, SETTLE_MS)
    const observations = await this.#each(async (state) => ({ access: await state.probeAccess(), holders: await state.readBacklogs() }))
    for (const { name, items } of observations.flatMap(({ holders }) => holders)) if (items?.length) this.#reach(`backlog.${name}`)
    for (const granted of observations.flatMap(({ access }) => access)) this.#reach(`access.${granted.split(' ').slice(1, 3).join(' ')}`)
    return observations
  }

  #draw(): Change {
    const random = this.#random
    const tenant = random.chance(0.25) ? TENANT : undefined
    const ofRoutes = (routes: typeof TENANT_ROUTES, route = random.pick(Object.keys(routes))): Change => ({
      route,
      request: routes[route]?.(random) ?? {},
      tenant: route in CLUSTER_ROUTES ? undefined : tenant,
    })
    const kind = random.pick([
      'frequent',
      'frequent',
      'frequent',
      'tenant',
      'tenant',
      'tenant',
      'tenant',
      'cluster',
      'compared',
      'compared',
      'hazard',
      'harmless',
    ] as const)
    if (kind === 'frequent') return ofRoutes({ ...TENANT_ROUTES, ...CLUSTER_ROUTES }, random.pick(FREQUENT_ROUTES))
    if (kind === 'cluster' && random.chance(0.2)) return BRIEF_SUSPENSION
    if (kind === 'tenant' || kind === 'cluster') return ofRoutes(kind === 'tenant' ? TENANT_ROUTES : CLUSTER_ROUTES)
    const pool = KEY_GENERATORS.filter(
      ({ isHarmless, isCompared }) => kind === (isHarmless ? 'harmless' : isCompared ? 'compared' : 'hazard'),
    )
    const keys = Array.from({ length: kind === 'harmless' ? HARMLESS_KEYS_PER_STEP : 1 }, () => random.pick(pool))
    const values = Object.fromEntries(keys.map(({ path, draw }) => [path, draw?.(random)]))
    const isTemporary = keys.some(({ path, isHarmless }) => isHarmless || RUN_KEYS.includes(path))
    return { route: 'PATCH /config', request: { body: { values } }, ...(isTemporary && { temporaryKeys: Object.keys(values) }) }
  }

  /** Resolves with the effects of the dry run. A route without one has promised that it has none. */
  async #apply({ route, request, tenant }: Change): Promise<readonly Effect[]> {
    const dryRun = { ...request, query: { ...request.query, dryRun: 'true' } }
    const effects = (await this.#installation.request<{ effects?: readonly Effect[] }>(route, dryRun, tenant)).body?.effects ?? []
    const { refusal } = await this.#installation.request(route, request, tenant)
    this.#reach(`${refusal === undefined ? 'applied' : 'refused'}.${route}`)
    const outcome = refusal ?? effects.map(({ kind, message }) => `${kind}: ${message}`).join('; ')
    this.history.push(`${tenant ?? 'default'} ${route} ${JSON.stringify(request)} => ${outcome}`)
    return refusal === undefined ? effects : []
  }

  async #decideHold(tenant: string | undefined): Promise<readonly Effect[]> {
    const { body } = await this.#installation.request<{ data?: readonly { id: string }[] }>('GET /changes', {}, tenant)
    const effects: Effect[] = []
    for (const { id } of body?.data ?? []) {
      const decide = (verb: string) => this.#apply({ route: `POST /changes/{id}/${verb}`, request: { params: { id } }, tenant })
      effects.push(...(await decide(this.#random.pick(['confirm', 'confirm', 'undo']))))
    }
    return effects
  }

  /** Returns whether anything was lost. */
  #checkBacklogs(effects: readonly Effect[], before: readonly Holder[], after: readonly Holder[], at: number): boolean {
    // Such an effect promises that the messages stay, in another queue.
    const losses = effects.filter((effect) => isLoss(effect) && !effect.message.endsWith('are dead-lettered'))
    const hasDefaultLimit =
      this.#installation.settings.engine.retention.max_age === SHORT_AGE || this.history.some((line) => line.includes(SPARES_UNREAD))
    const releasesHistory = losses.length > 0 && hasDefaultLimit
    let hasLost = false
    for (const [index, { name, words, items }] of after.entries()) {
      const lost = items && before[index]?.items?.filter((item) => !items.includes(item))
      if (!lost?.length) continue
      hasLost = true
      this.#reach(`lost.${name}`)
      if (releasesHistory && HISTORY.test(name)) continue
      if (!losses.some(({ message }) => GENERAL.test(message) || words.some((word) => message.includes(word))))
        throw this.#violation('unannounced loss', at, `${name} lost ${lost.length} of ${before[index]?.items?.length}`)
    }
    return hasLost
  }

  #checkAccess(
    { route, request }: Change,
    effects: readonly Effect[],
    before: readonly string[],
    after: readonly string[],
    at: number,
  ): void {
    // To create a user is to ask that it can log in.
    const created = route === 'POST /users' ? `${(request.body as { username: string }).username}:` : undefined
    const gained = after.filter((granted) => !before.includes(granted) && granted.split(' ')[0] !== created)
    if (gained.length === 0) return
    this.#reach('gained')
    if (!effects.some(({ kind }) => kind === 'access-widens')) throw this.#violation('unannounced access', at, gained.join(', '))
  }

  #violation(checker: PreviewViolation['checker'], at: number, text: string): PreviewViolation {
    return new PreviewViolation(checker, [`in ${this.#states[at]?.tenant ?? 'default'}, ${text}, after`, ...this.history].join('\n  '))
  }

  async #each<T>(work: (state: TenantState) => Promise<T>): Promise<readonly T[]> {
    return await Promise.all(this.#states.map(work))
  }

  #reach(name: string): void {
    this.reached.set(name, (this.reached.get(name) ?? 0) + 1)
  }
}
