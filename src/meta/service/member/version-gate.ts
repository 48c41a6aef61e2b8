// SPDX-License-Identifier: Apache-2.0
// Rejects commands that some member does not support yet. This node may learn of a raised cluster version late, which only makes the
// gate more conservative.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { CLUSTER_VERSION_FIRST } from '../../codec/cluster-version-codec.ts'
import type { Command } from '../../command/command.ts'
import type { ProgramVersion } from '../../program-version.ts'

export class VersionGate {
  readonly #program: ProgramVersion
  readonly #listeners: ((clusterVersion: number) => void)[] = []
  #clusterVersion = CLUSTER_VERSION_FIRST

  constructor(program: ProgramVersion) {
    this.#program = program
  }

  get programVersion(): number {
    return this.#program.version
  }

  get floor(): number {
    return this.#program.floor
  }

  get clusterVersion(): number {
    return this.#clusterVersion
  }

  /** Throws `dataVersion` if the cluster version is newer than this program, which might be unable to apply the next entry. */
  raise(clusterVersion: number): void {
    if (clusterVersion > this.#program.version) {
      const text = `the cluster runs at version ${clusterVersion}, this program knows ${this.#program.version}; run a newer one`
      throw new PlatformError(ERROR_CODES.dataVersion, text, { detail: { clusterVersion, programVersion: this.#program.version } })
    }
    if (clusterVersion <= this.#clusterVersion) return
    this.#clusterVersion = clusterVersion
    for (const listener of this.#listeners) listener(clusterVersion)
  }

  /** Calls `listener` synchronously with every later version. */
  watch(listener: (clusterVersion: number) => void): void {
    this.#listeners.push(listener)
  }

  /** Undefined when the command may be proposed. */
  refusal({ type, innerType }: Command<unknown>): PlatformError | undefined {
    const since = Math.max(this.#since(type), innerType === undefined ? 0 : this.#since(innerType))
    if (since <= this.#clusterVersion) return undefined
    const text = `command ${type} needs cluster version ${since}, and the cluster runs at ${this.#clusterVersion}; upgrade every node, then finalize the upgrade`
    return new PlatformError(ERROR_CODES.notReady, text, { detail: { type, since, clusterVersion: this.#clusterVersion } })
  }

  #since(type: number): number {
    return this.#program.commandsSince.get(type) ?? CLUSTER_VERSION_FIRST
  }
}
