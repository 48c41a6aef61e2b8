// SPDX-License-Identifier: Apache-2.0
// Stores the versions of resource files. All writers of versions compete for the next serial number, so concurrent ones share a transaction.
import { CoalescedCall } from '#base/async/coalesced-call'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { KV_LIMITS } from '#contract/client/kv-client'
import { identityOf } from './schema-identity.ts'
import type { NewVersion, NumberedVersion, SchemaVersions } from './schema-versions.ts'

/** Each version takes a compare and a put. */
const BATCH_VERSIONS_MAX = KV_LIMITS.transactionPartsMax / 2 - 1
const BATCH_BYTES_MAX = KV_LIMITS.transactionBytesMax / 2

interface Request {
  readonly version: NewVersion
  /** A new id is above this one. */
  readonly idFloor: number
  /** Throws if the version must not be added to the present state. */
  readonly verify: () => void
}

export class VersionImporter {
  readonly #versions: SchemaVersions
  readonly #queued: Request[] = []
  readonly #batches = new CoalescedCall(() => this.#store(this.#queued.splice(0)))

  constructor(versions: SchemaVersions) {
    this.#versions = versions
  }

  /** Rejects with conflict if the version's number or id is taken, and with quotaExceeded. */
  async add(request: Request): Promise<void> {
    for (;;) {
      this.#queued.push(request)
      const outcome = (await this.#batches.join()).get(request)
      if (outcome === 'stored') return
      if (outcome !== undefined) throw outcome
    }
  }

  /** A request without an outcome must be queued again. */
  async #store(requests: readonly Request[]): Promise<ReadonlyMap<Request, 'stored' | PlatformError>> {
    await this.#versions.catchUp()
    const serial = this.#versions.nextSerial
    const outcomes = new Map<Request, 'stored' | PlatformError>()
    const batch = new Map<Request, NumberedVersion>()
    let bytes = 0
    for (const request of requests) {
      const others = [...batch.values()]
      if (others.some(({ subject }) => subject === request.version.subject)) continue
      bytes += Buffer.byteLength(JSON.stringify(request.version))
      if (batch.size === BATCH_VERSIONS_MAX || (batch.size > 0 && bytes > BATCH_BYTES_MAX)) break
      try {
        request.verify()
        batch.set(request, { ...request.version, id: await this.#idOf(request, others) })
      } catch (error) {
        if (!isPlatformError(error)) throw error
        outcomes.set(request, error)
      }
    }
    if (batch.size > 0 && (await this.#versions.addAll(serial, [...batch.values()])) !== undefined)
      for (const request of batch.keys()) outcomes.set(request, 'stored')
    return outcomes
  }

  async #idOf({ version, idFloor }: Request, batch: readonly NumberedVersion[]): Promise<number> {
    const taken = (what: string) => new PlatformError(ERROR_CODES.conflict, `version ${version.version} of '${version.subject}': ${what}`)
    if (this.#versions.find(version.subject, version.version) !== undefined) throw taken('it was registered meanwhile')
    const isEqual = (other: NumberedVersion): boolean => identityOf(other) === identityOf(version)
    if (version.id === undefined) {
      const equal = batch.find(({ schema }) => schema === version.schema)
      if (equal !== undefined && isEqual(equal)) return equal.id
      return await this.#versions.idFor(version, Math.max(idFloor, ...batch.map(({ id }) => id)))
    }
    const owner = this.#versions.byId.get(version.id)?.[0] ?? batch.find(({ id }) => id === version.id)
    if (owner !== undefined && !isEqual(owner)) throw taken(`another schema has the id ${version.id}`)
    return version.id
  }
}
