// SPDX-License-Identifier: Apache-2.0
// This node's access to the archives that hold external payloads. Every node with logs has it, also one that stores no data.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Archive, Archives } from '#contract/client/pack-store'
import { archiveIdOf } from '#contract/record/external-record'

export class ExternalStores {
  readonly #archives: Archives | undefined

  constructor(archives: Archives | undefined) {
    this.#archives = archives
  }

  /** Throws configInvalid. */
  named(name: string): Archive {
    const archive = this.#archives?.get(name)
    if (archive === undefined) throw new PlatformError(ERROR_CODES.configInvalid, `this node has no [[archive]] table named '${name}'`)
    return archive
  }

  /** The archive that a pointer names. Throws configInvalid. */
  withId(id: number): Archive {
    const archive = this.#archives?.all().find(({ name }) => archiveIdOf(name) === id)
    if (archive === undefined)
      throw new PlatformError(ERROR_CODES.configInvalid, 'this node lacks the [[archive]] table of an external topic')
    return archive
  }
}
