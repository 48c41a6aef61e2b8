// SPDX-License-Identifier: Apache-2.0
// An installation's versions, for tests of components that have no meta service.
import { Compatibility } from '#base/compatibility/compatibility'
import { releaseOf, THIS_RELEASE, VERSION_FLOOR } from '#base/compatibility/releases'

export class TestInstallation {
  readonly compatibility = new Compatibility(this)
  readonly createdAtVersion: number
  clusterVersion = THIS_RELEASE.version
  readonly #adopted = new Set<string>()
  readonly #listeners = new Set<() => void>()
  readonly adoptions = {
    has: (name: string) => this.#adopted.has(name),
    watch: (listener: () => void) => {
      this.#listeners.add(listener)
      return () => void this.#listeners.delete(listener)
    },
    upToDate: async () => {},
    add: async (name: string) => {
      this.#adopted.add(name)
      for (const listener of this.#listeners) listener()
    },
  }

  /** New by default. */
  constructor(createdAtVersion = THIS_RELEASE.version) {
    this.createdAtVersion = createdAtVersion
  }

  get topicHashing() {
    return releaseOf(this.createdAtVersion).topicHashing ?? 'key'
  }

  /** Sets the cluster version of an upgrade from the oldest release, before or after finalizing. */
  setFinalized(isFinal: boolean): this {
    this.clusterVersion = isFinal ? THIS_RELEASE.version : VERSION_FLOOR
    return this
  }
}

/** Created by the oldest release, and finalized. */
export const upgradedInstallation = (): TestInstallation => new TestInstallation(VERSION_FLOOR)
