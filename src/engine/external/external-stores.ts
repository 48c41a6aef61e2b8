// SPDX-License-Identifier: Apache-2.0
// This node's access to the archives that hold external payloads. Every node with logs has it, also one that stores no data.
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Archive, Archives } from '#contract/client/pack-store'
import { archiveIdOf } from '#contract/record/external-record'
import {
  type IdentityDeps,
  knownMarker,
  type Marker,
  newMarkerName,
  proposeMarker,
  putMarker,
  requireSameStore,
  type Witnesses,
} from './store-identity.ts'

export class ExternalStores {
  readonly #archives: Archives | undefined
  readonly #identity: IdentityDeps | undefined
  /** A reload replaces the archives, which are then verified again. */
  readonly #verified = new WeakSet<Archive>()
  /** Every attempt proposes the same marker, so that failed attempts leave at most one object. */
  readonly #markers = new WeakMap<Archive, string>()
  /** A node that stores no logs has none. */
  #witnesses: Witnesses = async () => []

  constructor(archives: Archives | undefined, identity?: IdentityDeps) {
    this.#archives = archives
    this.#identity = identity
  }

  useWitnesses(witnesses: Witnesses): void {
    this.#witnesses = witnesses
  }

  find(name: string): Archive | undefined {
    return this.#archives?.get(name)
  }

  /** Like `named`, but first proves that this node sees the same store as the others. Also rejects as `PackStore` and the metadata do. */
  async verified(name: string): Promise<Archive> {
    const archive = this.named(name)
    // A cluster that only reads can write no marker.
    if (this.#identity === undefined || this.#identity.restoration.isReadOnly || this.#verified.has(archive)) return archive
    const own = this.#markers.get(archive) ?? newMarkerName(this.#identity.random)
    this.#markers.set(archive, own)
    const marker = (await knownMarker(this.#identity, name)) ?? (await proposeMarker(this.#identity, archive, own))
    if (marker !== undefined) await this.#check(archive, marker, false)
    this.#verified.add(archive)
    return archive
  }

  /** Looks for the marker again, and rejects like `verified`. Writes it if it is lost or `renews` is set, and resolves with whether it did. */
  async checkMarker(name: string, renews: boolean): Promise<boolean> {
    const marker = this.#identity && (await knownMarker(this.#identity, name))
    return marker !== undefined && (await this.#check(this.named(name), marker, renews))
  }

  async #check(archive: Archive, marker: Marker, renews: boolean): Promise<boolean> {
    const isPresent = await requireSameStore(archive, marker, this.#witnesses)
    // After a reload, the store may lead to a location that was not checked.
    if ((isPresent && !renews) || this.find(archive.name) !== archive) return false
    // A store that is full must pass, or it could never be freed.
    await putMarker(archive.store, marker).catch(ignoreFailure)
    return true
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
