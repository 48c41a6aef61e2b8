// SPDX-License-Identifier: Apache-2.0
// The generations under which brokers append. A log refuses every batch below the lowest generation that it was told for its writer.
// A node's generation is its boot epoch plus the number of its revocations, so a new incarnation and a revocation both raise it.
//
// A revocation is pending until its broker acknowledges it, and only then does the broker look for moved sessions. A takeover that finds
// one pending is therefore covered by it, and thousands of clients that leave a silent broker cause one write (D-4190).
import { CoalescedCall } from '#base/async/coalesced-call'
import type { AppendRights } from '#contract/client/cluster/cluster-liveness'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import type { BrokerIdentity } from '#contract/record/session'
import type { FencedIncarnations } from './fenced-incarnations.ts'

const READ_MS_MAX = 5_000

interface Revocations {
  /** The latest incarnation that has lost its right. */
  readonly bootEpoch: number
  readonly count: number
  readonly isPending: boolean
}

const NONE: Revocations = Object.freeze({ bootEpoch: 0, count: 0, isPending: false })

export class WriterGenerations implements AppendRights {
  readonly #table: VersionedTable<Revocations>
  readonly #fenced: Pick<FencedIncarnations, 'covers' | 'lastOf' | 'refresh'>
  readonly #self: { readonly incarnation: BrokerIdentity }
  readonly #reads = new CoalescedCall(() => this.#table.upToDate(READ_MS_MAX))
  readonly #writes = new Map<number, Promise<boolean>>()
  readonly #listeners: (() => void)[] = []
  readonly #withdrawn = new Map<number, Promise<void>>()
  /** The number of this node's revocations that it has dealt with. */
  #renewed = 0

  constructor(
    tables: ClusterTables,
    fenced: Pick<FencedIncarnations, 'covers' | 'lastOf' | 'refresh'>,
    self: { readonly incarnation: BrokerIdentity },
  ) {
    this.#table = tables.versionedTable('revocations', readRevocations)
    this.#fenced = fenced
    this.#self = self
  }

  /** A process that starts has no connection to close. A revocation that is still pending names an earlier incarnation. */
  async start(): Promise<void> {
    await this.#table.watch(() => this.#notify())
    this.#renewed = this.#of(this.#self.incarnation.node).count
    this.#notify()
  }

  /** The generation of this node's new batches. */
  get own(): number {
    return this.#self.incarnation.bootEpoch + this.#renewed
  }

  /** The publishers whose unsent batches must fail. */
  get withdrawn(): Pick<ReadonlySet<number>, 'size' | 'has'> {
    return this.#withdrawn
  }

  get isRevoked(): boolean {
    return this.#of(this.#self.incarnation.node).count > this.#renewed
  }

  /** The lowest generation under which a node may append; 1 if it was never fenced or revoked. This node leaves its revocations to others. */
  lowestOf(node: number): number {
    const firstUnfenced = this.#fenced.lastOf(node) + 1
    const { bootEpoch, count } = this.#of(node)
    return node === this.#self.incarnation.node ? firstUnfenced + this.#renewed : Math.max(firstUnfenced, bootEpoch) + count
  }

  async revoke({ node, bootEpoch }: BrokerIdentity): Promise<void> {
    await this.#reads.join()
    for (;;) {
      const known = this.#of(node)
      if (known.isPending && known.bootEpoch >= bootEpoch) return
      if (await this.#replace(node, { bootEpoch: Math.max(bootEpoch, known.bootEpoch), count: known.count + 1, isPending: true })) return
    }
  }

  async renew(closeMoved: () => Promise<void>): Promise<void> {
    const { incarnation } = this.#self
    await this.#reads.join()
    while (this.#of(incarnation.node).isPending && this.isRevoked)
      if (await this.#replace(incarnation.node, { ...this.#of(incarnation.node), isPending: false })) break
    const { count, isPending } = this.#of(incarnation.node)
    await Promise.all([this.#fenced.refresh(incarnation), closeMoved()])
    // The next generation of a fenced incarnation belongs to its successor.
    if (!isPending && !this.#fenced.covers(incarnation)) this.#renewed = Math.max(this.#renewed, count)
  }

  withdraw(publisher: number, settled: Promise<void>): void {
    const all: Promise<void> = Promise.all([this.#withdrawn.get(publisher), settled]).then(() => {
      if (this.#withdrawn.get(publisher) === all) this.#withdrawn.delete(publisher)
    })
    this.#withdrawn.set(publisher, all)
  }

  watch(listener: () => void): void {
    this.#listeners.push(listener)
  }

  #notify(): void {
    for (const listener of this.#listeners) listener()
  }

  #of(node: number): Revocations {
    return this.#table.entries.get(String(node)) ?? NONE
  }

  /** Returns false if the entry has changed since it was read. Concurrent callers wait for one write, and then read it again. */
  async #replace(node: number, entry: Revocations): Promise<boolean> {
    const running = this.#writes.get(node)
    if (running !== undefined) return await running.then(() => false)
    const name = String(node)
    const write = this.#table.commitIf(new Map([[name, this.#table.revisionOf(name)]]), new Map([[name, entry]]))
    const ended = write.finally(() => this.#writes.delete(node))
    this.#writes.set(node, ended)
    return await ended
  }
}

function readRevocations(value: unknown): Revocations | undefined {
  const { bootEpoch, count, isPending } = (value ?? {}) as Partial<Record<keyof Revocations, unknown>>
  return Number.isSafeInteger(bootEpoch) && Number.isSafeInteger(count) && typeof isPending === 'boolean'
    ? { bootEpoch: bootEpoch as number, count: count as number, isPending }
    : undefined
}
