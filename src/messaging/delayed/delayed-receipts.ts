// SPDX-License-Identifier: Apache-2.0
// Deduplication state of delayed publishers: unreleased QoS 2 packet ids, and the messages being appended under their sequences. The
// packet ids are stored in the meta service and cached here, so that sessions without any need no lookup.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DelayedClient, DelayedReceipt } from '#contract/client/delayed-client'
import type { SessionKey } from '#contract/record/session'

/** Pages through all sessions in key order. */
export type SessionPages = (after: SessionKey | undefined, count: number) => Promise<readonly (SessionKey & { readonly uid: number })[]>

interface BlockedForget {
  readonly publishers: readonly number[]
  readonly proceed: () => void
  readonly fail: (error: PlatformError) => void
}

const PAGE = 1_000

export class DelayedReceipts {
  readonly #meta: Pick<DelayedClient, 'receipts' | 'receiptsOf' | 'release' | 'forget'>
  /** By publisher. An empty set remains, because the meta service keeps state for a publisher until `forget`. */
  readonly #packetIds = new Map<number, Set<number>>()
  /** By publisher: ids of messages that may be appended but not yet removed from the meta service. */
  readonly #publishing = new Map<number, Set<number>>()
  /** The publishers of these messages, by id. */
  readonly #publishers = new Map<number, number>()
  /** Calls of `forget` that are blocked by such messages. */
  #blocked: BlockedForget[] = []
  readonly #inFlight = new Set<{ readonly publishers: readonly number[]; readonly ended: Promise<void> }>()

  constructor(meta: Pick<DelayedClient, 'receipts' | 'receiptsOf' | 'release' | 'forget'>) {
    this.#meta = meta
  }

  /** Loads the stored receipts and deletes those of ended sessions, which a crash can leave behind. */
  async load(sessions: SessionPages): Promise<void> {
    const receipts = await this.#meta.receipts()
    if (receipts.length === 0) return
    for (const receipt of receipts) this.add(receipt)
    const ended = new Set(this.#packetIds.keys())
    let after: SessionKey | undefined
    for (;;) {
      const page = await sessions(after, PAGE)
      for (const { uid } of page) ended.delete(uid)
      if (page.length < PAGE) break
      after = page[page.length - 1]
    }
    await this.forget([...ended])
  }

  /** Rejects blocked calls of `forget`. */
  stop(): void {
    const waiting = this.#blocked
    this.#blocked = []
    for (const { fail } of waiting)
      fail(new PlatformError(ERROR_CODES.stopping, 'the node is stopping before its delayed messages are published'))
  }

  add({ publisher, packetId }: DelayedReceipt): void {
    const known = this.#packetIds.get(publisher) ?? new Set()
    this.#packetIds.set(publisher, known)
    if (packetId > 0) known.add(packetId)
  }

  of(publisher: number): readonly number[] {
    return [...(this.#packetIds.get(publisher) ?? [])]
  }

  /** Like `of`, but includes packet ids stored by other brokers. */
  async ofAll(publisher: number): Promise<readonly number[]> {
    const packetIds = await this.#meta.receiptsOf(publisher)
    for (const packetId of packetIds) this.add({ publisher, packetId })
    return packetIds
  }

  async release(receipt: DelayedReceipt): Promise<void> {
    await this.#meta.release(receipt)
    this.#packetIds.get(receipt.publisher)?.delete(receipt.packetId)
  }

  /**
   * Deletes the packet ids of these publishers and calls `forgetSequences`. First waits for messages being published, whose sequences
   * prevent duplicates until they are removed from the meta service.
   */
  async forget(publishers: readonly number[], forgetSequences?: () => Promise<void>): Promise<void> {
    while (publishers.some((publisher) => this.#publishing.has(publisher))) {
      await new Promise<void>((proceed, fail) => this.#blocked.push({ publishers, proceed, fail }))
    }
    const work = this.#forgetPacketIds(publishers).then(forgetSequences)
    const running = { publishers, ended: work.catch(() => undefined) }
    this.#inFlight.add(running)
    try {
      await work
    } finally {
      this.#inFlight.delete(running)
    }
  }

  async #forgetPacketIds(publishers: readonly number[]): Promise<void> {
    const known = publishers.filter((publisher) => this.#packetIds.has(publisher))
    if (known.length === 0) return
    await this.#meta.forget(known)
    for (const publisher of known) this.#packetIds.delete(publisher)
  }

  /** A running `forget` of any of these publishers. Await it before publishing their messages, or it would delete the new sequence too. */
  pendingForget(publishers: ReadonlySet<number>): Promise<void> | undefined {
    for (const one of this.#inFlight) if (one.publishers.some((publisher) => publishers.has(publisher))) return one.ended
    return undefined
  }

  /** Marks a message as being published. Idempotent. */
  begin(publisher: number, id: number): void {
    this.#publishers.set(id, publisher)
    const publishing = this.#publishing.get(publisher)
    if (publishing === undefined) this.#publishing.set(publisher, new Set([id]))
    else publishing.add(id)
  }

  /** Marks a message as removed from the meta service, by any node. Ignores unknown ids. */
  finish(id: number): void {
    const publisher = this.#publishers.get(id)
    if (publisher === undefined) return
    this.#publishers.delete(id)
    const publishing = this.#publishing.get(publisher)
    publishing?.delete(id)
    if (publishing !== undefined && publishing.size > 0) return
    this.#publishing.delete(publisher)
    if (this.#blocked.length === 0) return
    const ready = this.#blocked.filter(({ publishers }) => !publishers.some((uid) => this.#publishing.has(uid)))
    this.#blocked = this.#blocked.filter((waiting) => !ready.includes(waiting))
    for (const { proceed } of ready) proceed()
  }
}
