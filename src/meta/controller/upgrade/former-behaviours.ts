// SPDX-License-Identifier: Apache-2.0
// Lists the former behaviours that still apply in this installation, and adopts the current defaults in their place (D-3310).
import { groupBy } from '#base/collection/group-by'
import type { Compatibility } from '#base/compatibility/compatibility'
import { LISTED_BEHAVIOURS, type ListedBehaviour, listingOf } from '#base/compatibility/listed-behaviours'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import type { KeptBehaviour } from '#contract/change/kept-behaviour'
import { listNames } from '#contract/change/name-list'
import type { AdoptionStore } from '../../cluster-versions.ts'

/** Per behaviour. */
const OBJECTS_SHOWN = 20
const EFFECTS_SHOWN = 50

export interface BehaviourSurvey {
  readonly kept: readonly KeptBehaviour[]
  /** The tenants that do not run, so that their objects are unknown. */
  readonly suspended: readonly string[]
}

export interface BehaviourEntry {
  readonly name: string
  readonly kept: string
  readonly current: string
  readonly affected: readonly string[]
  readonly affectedCount: number
  readonly isAdoptable: boolean
  readonly steps: readonly string[]
}

export interface BehaviourList {
  readonly data: readonly BehaviourEntry[]
  readonly warnings: readonly string[]
}

export interface Adoption {
  readonly adopted: readonly string[]
  readonly remaining: readonly BehaviourEntry[]
}

/** All places in which one behaviour applies. Those that a command cannot change have a step. */
interface Group {
  readonly behaviour: ListedBehaviour
  readonly places: readonly KeptBehaviour[]
}

export class FormerBehaviours {
  readonly #compatibility: Compatibility
  readonly #adoptions: AdoptionStore
  readonly #survey: () => Promise<BehaviourSurvey>

  constructor(compatibility: Compatibility, adoptions: AdoptionStore, survey: () => Promise<BehaviourSurvey>) {
    this.#compatibility = compatibility
    this.#adoptions = adoptions
    this.#survey = survey
  }

  async list(): Promise<BehaviourList> {
    const { groups, suspended } = await this.#find(undefined)
    const warnings = suspended.length === 0 ? [] : [`the objects of suspended tenants are not listed: ${listNames(suspended)}`]
    return { data: groups.map(entryOf), warnings }
  }

  /** What `adopt` would do. A dry run then also says what it adopts and what it leaves, which `adopt` reports itself. */
  async effectsOf(name: string | undefined, isDryRun: boolean): Promise<readonly Effect[]> {
    const { groups, suspended } = await this.#select(name)
    const described = await Promise.all(groups.map(describe.bind(undefined, isDryRun)))
    const reachesSuspended = suspended.length > 0 && groups.some((group) => isInstallationWide(group) && group.places.some(isAdoptable))
    const unknown = `the effects on suspended tenants are unknown, and begin when they resume: ${listNames(suspended)}`
    return [
      ...described.flatMap(({ effects }) => effects),
      ...(reachesSuspended ? [{ kind: 'notice', message: unknown } as const] : []),
      ...(isDryRun ? described.flatMap(({ summary }) => summary) : []),
    ]
  }

  /** Adopts the named default, or all. Repeating it after a failure continues it. Rejects with conflict if the named one is manual. */
  async adopt(name: string | undefined): Promise<Adoption> {
    const [adopted, remaining]: [string[], BehaviourEntry[]] = [[], []]
    for (const group of (await this.#select(name)).groups) {
      const listing = listingOf(group.behaviour)
      if (isInstallationWide(group) && group.places.some(isAdoptable)) await this.#adoptions.add(listing.name)
      const { isChanged, left } = await attempt(group, async (place) => await place.adopt?.())
      if (isChanged) adopted.push(listing.name)
      if (left.places.length > 0) remaining.push(entryOf(left))
    }
    return { adopted, remaining }
  }

  async #select(name: string | undefined) {
    const found = await this.#find(name)
    const [named] = name === undefined ? [] : found.groups
    if (named === undefined || named.places.some(isAdoptable)) return found
    throw new PlatformError(ERROR_CODES.conflict, `${name} needs a manual step: ${entryOf(named).steps.join('; ')}`)
  }

  async #find(name: string | undefined): Promise<{ readonly groups: readonly Group[]; readonly suspended: readonly string[] }> {
    const candidates = (): readonly ListedBehaviour[] =>
      LISTED_BEHAVIOURS.filter(
        (behaviour) => this.#compatibility.keeps(behaviour) && (name ?? listingOf(behaviour).name) === listingOf(behaviour).name,
      )
    if (candidates().length === 0) return { groups: [], suspended: [] }
    await this.#adoptions.upToDate()
    const { kept, suspended } = await this.#survey()
    const byBehaviour = groupBy(kept, ({ behaviour }) => behaviour)
    const groups = candidates().flatMap((behaviour) => {
      const step = this.#stepOf(behaviour)
      const places = byBehaviour.get(behaviour)?.map((place) => ({ ...place, step: step ?? place.step }))
      return places === undefined ? [] : { behaviour, places }
    })
    return { groups, suspended }
  }

  #stepOf(behaviour: ListedBehaviour): string | undefined {
    const { adoption } = listingOf(behaviour)
    if (typeof adoption === 'object') return plainText(adoption.step)
    return adoption === 'installation' ? this.#compatibility.refusal('adoptedDefaults', 'adopting it') : undefined
  }
}

const isAdoptable = ({ step }: KeptBehaviour): boolean => step === undefined

const isInstallationWide = ({ behaviour }: Group): boolean => listingOf(behaviour).adoption === 'installation'

const plainText = (markdown: string): string => markdown.replaceAll('`', '')

/** Runs `action` on each adoptable place. One that refuses the change is left, with the reason as its step. */
async function attempt({ behaviour, places }: Group, action: (place: KeptBehaviour) => Promise<void>) {
  const left: KeptBehaviour[] = []
  for (const place of places) {
    try {
      if (isAdoptable(place)) await action(place)
      else left.push(place)
    } catch (error) {
      if (!isPlatformError(error) || error.code.http >= 500) throw error
      left.push({ ...place, step: `Correct ${place.objects.join(', ')} first: ${error.message}` })
    }
  }
  return { isChanged: left.length < places.length, left: { behaviour, places: left } }
}

async function describe(isDryRun: boolean, group: Group): Promise<Readonly<Record<'effects' | 'summary', readonly Effect[]>>> {
  const effects: Effect[] = []
  const { isChanged, left } = await attempt(group, async (place) => {
    for (const effect of (await place.effects?.(isDryRun)) ?? []) effects.push(effect)
  })
  const { name, current, steps } = entryOf(left)
  const adopts: readonly Effect[] = isChanged ? [{ kind: 'notice', message: `this adopts ${name}: ${current}` }] : []
  const leaves = steps.map((step): Effect => ({ kind: 'no-effect', message: `a manual step remains for ${name}: ${step}` }))
  return { effects: bounded(name, effects), summary: [...adopts, ...leaves] }
}

function entryOf({ behaviour, places }: Group): BehaviourEntry {
  const { name, text, current } = listingOf(behaviour)
  const objects = places.flatMap((place) => place.objects).sort()
  return {
    name,
    kept: plainText(text),
    current: plainText(current),
    affected: objects.slice(0, OBJECTS_SHOWN),
    affectedCount: objects.length,
    isAdoptable: places.some(isAdoptable),
    steps: [...new Set(places.flatMap(({ step }) => step ?? []))].slice(0, OBJECTS_SHOWN),
  }
}

/** What is cut off is counted by kind, so that no loss goes unmentioned. */
function bounded(name: string, effects: readonly Effect[]): readonly Effect[] {
  const rest = groupBy(effects.slice(EFFECTS_SHOWN), ({ kind }) => kind)
  const counts = Array.from(rest, ([kind, { length }]) => ({
    kind,
    message: `adopting ${name} has ${length} more effects of the kind ${kind}`,
  }))
  return [...effects.slice(0, EFFECTS_SHOWN), ...counts]
}
