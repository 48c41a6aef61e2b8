// SPDX-License-Identifier: Apache-2.0
// The cluster's record of the objects that were loaded from a definitions file. Rows outlive their objects, which is how a deleted object
// is told from a new one. They hold only digests. One further row names the broker that is loading.
import { slicesOf } from '#base/collection/slices'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isCount, objectOf } from '#base/text/json-shape'
import type { VersionedTable } from '#contract/client/cluster/cluster-table'
import type { BrokerIdentity } from '#contract/record/session'
import { tableFromJson } from '../../../codec/field-json.ts'
import type { AmqpContext } from '../../../context.ts'
import { canonicalTable } from '../../../topology/canonical-field.ts'
import type { DefinedObject } from './objects.ts'

export interface LedgerRow {
  /** The object's definitions so far, newest first. */
  readonly versions: readonly string[]
  /** The object's settings in the cluster as the last load left them. */
  readonly state: string
}

/** The state of an object that does not exist. */
export const ABSENT = ''

const LOCK = 'lock'
const READ_DEADLINE_MS = 10_000
const ROWS_PER_COMMIT = 100
const DIGEST_BYTES = 15
/** Part of the stored format, so it does not follow security.scram_iterations. */
const PASSWORD_ITERATIONS = 16_384

const isRow = objectOf({ versions: Array.isArray, state: (value) => typeof value === 'string' })
const isHolder = objectOf({ node: isCount, bootEpoch: isCount })

/** Independent of the order of keys and the notation of numbers. */
const canonical = (value: unknown): Buffer => Buffer.from(canonicalTable(tableFromJson({ value })))
const shorten = (digest: Buffer): string => digest.toString('base64url', 0, DIGEST_BYTES)

export class Ledger {
  readonly #context: AmqpContext
  readonly #table: VersionedTable<LedgerRow | BrokerIdentity>

  constructor(context: AmqpContext) {
    this.#context = context
    this.#table = context.meta.tables.versionedTable('amqp-loaded-definitions', (value) =>
      isRow(value) || isHolder(value) ? (value as LedgerRow | BrokerIdentity) : undefined,
    )
  }

  open(): Promise<void> {
    return this.#table.watch(() => undefined)
  }

  upToDate(): Promise<void> {
    return this.#table.upToDate(READ_DEADLINE_MS)
  }

  keyOf(id: DefinedObject['id']): string {
    return this.#digest(id)
  }

  get(key: string): LedgerRow | undefined {
    return this.#table.entries.get(key) as LedgerRow | undefined
  }

  /** A fast digest of a plain password would be easier to crack than the user's stored hash. */
  async versionOf({ id, entries }: DefinedObject): Promise<string> {
    const digest = this.#digest(entries.map((entry) => this.#digest(entry)).sort())
    if (!entries.some((entry) => 'password' in entry)) return digest
    return shorten(await this.#context.ports.hashing.pbkdf2(Buffer.from(digest), canonical(id), PASSWORD_ITERATIONS, 'sha256'))
  }

  stateOf(object: DefinedObject): string {
    const state = object.state?.()
    return state === undefined ? ABSENT : this.#digest(state)
  }

  /** Rejects with notReady while another broker holds the lock and is not fenced. */
  async lock(): Promise<void> {
    const { shared, cluster } = this.#context
    const { node, bootEpoch } = shared.network.identity()
    const holder = this.#holder
    const isHeld = holder !== undefined && holder.node !== node && cluster?.liveness.isFenced(holder) === false
    if (isHeld || !(await this.#commit([[LOCK, { node, bootEpoch }]]))) throw busy()
  }

  async unlock(): Promise<void> {
    if (this.#holdsLock) await this.#commit([[LOCK, undefined]])
  }

  /** Rejects with notReady if another broker has taken the lock. */
  async record(rows: ReadonlyMap<string, LedgerRow>): Promise<void> {
    for (const slice of slicesOf(rows, ROWS_PER_COMMIT)) if (!(this.#holdsLock && (await this.#commit(slice)))) throw busy()
  }

  get #holder(): BrokerIdentity | undefined {
    return this.#table.entries.get(LOCK) as BrokerIdentity | undefined
  }

  get #holdsLock(): boolean {
    return this.#holder?.node === this.#context.shared.network.identity().node
  }

  #commit(changes: Iterable<readonly [string, LedgerRow | BrokerIdentity | undefined]>): Promise<boolean> {
    return this.#table.commitIf(new Map([[LOCK, this.#table.revisionOf(LOCK)]]), new Map(changes))
  }

  #digest(value: unknown): string {
    return shorten(this.#context.ports.hashing.hash('sha256', canonical(value)))
  }
}

const busy = (): PlatformError => new PlatformError(ERROR_CODES.notReady, 'another broker is loading its definitions')
