// SPDX-License-Identifier: Apache-2.0
// What the compatibility table means for one installation. Until an upgrade is finalized, nodes write only what the release of the
// cluster version reads, so that the upgrade can be rolled back (D-2601).
import { PlatformError } from '../error.ts'
import { ERROR_CODES } from '../error-code.ts'
import { isListed, listingOf } from './listed-behaviours.ts'
import { THIS_RELEASE } from './releases.ts'
import { FEATURES, type Feature, FORMER_BEHAVIOURS, type FormerBehaviour, type TopicHashing } from './table.ts'

/** Equal on all nodes, and kept by a restore. A node may learn of a higher cluster version late, which only delays a feature. */
export interface InstallationVersions {
  readonly clusterVersion: number
  /** The version of the release that created the installation, or 0 up to 0.2.0. */
  readonly createdAtVersion: number
  readonly topicHashing: TopicHashing
  readonly adoptions: Adoptions
}

/** The names of the former behaviours that an operator has ended for the whole installation. None is ever removed. */
export interface Adoptions {
  has(name: string): boolean
  /** Calls `listener` after this node has learnt of an adoption. Returns a function that unsubscribes. */
  watch(listener: () => void): () => void
}

const NO_ADOPTIONS: Adoptions = { has: () => false, watch: () => () => {} }

export class Compatibility {
  readonly #versions: InstallationVersions

  /** Reads `versions` at every use. */
  constructor(versions: InstallationVersions) {
    this.#versions = versions
  }

  get clusterVersion(): number {
    return this.#versions.clusterVersion
  }

  get topicHashing(): TopicHashing {
    return this.#versions.topicHashing
  }

  allows(feature: Feature): boolean {
    return versionAllows(this.#versions.clusterVersion, feature)
  }

  /** Says why `subject`, which needs the feature, has to wait. Undefined if it does not. */
  refusal(feature: Feature, subject: string): string | undefined {
    return this.allows(feature) ? undefined : needsFinalizing(subject)
  }

  /** Throws conflict with the refusal, if there is one. */
  require(feature: Feature, subject: string): void {
    if (!this.allows(feature)) throw notFinalized(subject)
  }

  /** For a behaviour that is kept per object, this only says whether the installation can have such objects. */
  keeps(behaviour: FormerBehaviour): boolean {
    const { createdAtVersion, adoptions } = this.#versions
    return createdAtVersion < FORMER_BEHAVIOURS[behaviour].since && !(isListed(behaviour) && adoptions.has(listingOf(behaviour).name))
  }

  /** Calls `listener` whenever `keeps` may have changed. Returns a function that unsubscribes. */
  watchAdoptions(listener: () => void): () => void {
    return this.#versions.adoptions.watch(listener)
  }

  /** A snapshot of the former behaviours that apply now, for immutable values such as a topic policy. */
  formerBehaviours(): ReadonlySet<FormerBehaviour> {
    return new Set((Object.keys(FORMER_BEHAVIOURS) as FormerBehaviour[]).filter((behaviour) => this.keeps(behaviour)))
  }
}

export const NEW_INSTALLATION = new Compatibility({
  clusterVersion: THIS_RELEASE.version,
  createdAtVersion: THIS_RELEASE.version,
  topicHashing: 'key',
  adoptions: NO_ADOPTIONS,
})

/** Has no feature and every former behaviour. It stands in until the metadata is loaded, because it deletes the least. */
export const OLDEST_INSTALLATION = new Compatibility({
  clusterVersion: 0,
  createdAtVersion: 0,
  topicHashing: 'name',
  adoptions: NO_ADOPTIONS,
})

/** For code that knows the cluster version without the metadata. */
export const versionAllows = (clusterVersion: number, feature: Feature): boolean => clusterVersion >= FEATURES[feature].since

export const needsFinalizing = (subject: string): string =>
  `${subject} is available once the upgrade is finalized: upgrade every node, then run robustmq ctl cluster finalize, after which a rollback is impossible`

export const notFinalized = (subject: string): PlatformError => new PlatformError(ERROR_CODES.conflict, needsFinalizing(subject))
