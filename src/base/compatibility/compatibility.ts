// SPDX-License-Identifier: Apache-2.0
// What the compatibility table means for one installation. Until an upgrade is finalized, nodes write only what the release of the
// cluster version reads, so that the upgrade can be rolled back (D-2601).
import { PlatformError } from '../error.ts'
import { ERROR_CODES } from '../error-code.ts'
import { THIS_RELEASE } from './releases.ts'
import { type Change, DATA_FACTS, type DataFact, FEATURES, type Feature, type TopicHashing } from './table.ts'

/** Equal on all nodes, and kept by a restore. A node may learn of a higher cluster version late, which only delays a feature. */
export interface InstallationVersions {
  readonly clusterVersion: number
  /** The version of the release that created the installation, or 0 if it recorded none. */
  readonly createdAtVersion: number
  readonly topicHashing: TopicHashing
}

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
    const { since }: Change = FEATURES[feature]
    return this.#versions.clusterVersion >= since
  }

  /** Why `subject`, which needs the feature, is refused. Undefined if the feature is allowed. */
  refusalOf(feature: Feature, subject: string): string | undefined {
    if (this.allows(feature)) return undefined
    const remedy = 'upgrade every node, then run robustmq ctl cluster finalize, after which a rollback is impossible'
    return `${subject} is available once the upgrade is finalized: ${remedy}`
  }

  /** Throws conflict unless the feature is allowed. */
  require(feature: Feature, subject: string): void {
    const refusal = this.refusalOf(feature, subject)
    if (refusal !== undefined) throw new PlatformError(ERROR_CODES.conflict, refusal)
  }

  has(fact: DataFact): boolean {
    return this.#versions.createdAtVersion < DATA_FACTS[fact].since
  }
}

export const NEW_INSTALLATION = new Compatibility({
  clusterVersion: THIS_RELEASE.version,
  createdAtVersion: THIS_RELEASE.version,
  topicHashing: 'key',
})
