// SPDX-License-Identifier: Apache-2.0
// This node's access to the archives that hold external payloads. Every node with logs has it, also one that stores no data.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Archive, Archives } from '#contract/client/pack-store'
import { archiveIdOf } from '#contract/record/external-record'
import { type IdentityDeps, newMarkerName, verifyIdentity } from './store-identity.ts'

export class ExternalStores {
  readonly #archives: Archives | undefined
  readonly #identity: IdentityDeps | undefined
  /** A reload replaces the archives, which are then verified again. */
  readonly #verified = new WeakSet<Archive>()
  /** Every attempt proposes the same marker, so that failed attempts leave at most one object. */
  readonly #markers = new WeakMap<Archive, string>()

  constructor(archives: Archives | undefined, identity?: IdentityDeps) {
    this.#archives = archives
    this.#identity = identity
  }

  find(name: string): Archive | undefined {
    return this.#archives?.get(name)
  }

  /** Like `named`, but first proves that this node sees the same store as the others. Also rejects as `PackStore` and the metadata do. */
  async verified(name: string): Promise<Archive> {
    const archive = this.named(name)
    if (this.#identity === undefined || this.#verified.has(archive)) return archive
    const marker = this.#markers.get(archive) ?? newMarkerName(this.#identity.random)
    this.#markers.set(archive, marker)
    await verifyIdentity(this.#identity, archive, marker)
    this.#verified.add(archive)
    return archive
  }

  /** Throws configInvalid. */
  named(name: string): Archive {
    const archive = this.find(name)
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
