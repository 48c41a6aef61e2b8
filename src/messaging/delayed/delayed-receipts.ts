// SPDX-License-Identifier: Apache-2.0
// Deduplication state of delayed publishers: unreleased QoS 2 packet ids, and the messages being appended under their sequences. The
// packet ids are stored in the meta service.

import { PeriodicTask } from '#base/async/periodic-task'
import { BoundedMap } from '#base/collection/bounded-map'
import { slicesOf } from '#base/collection/slices'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { DelayedClient, DelayedKey } from '#contract/client/delayed-client'

interface BlockedForget {
  readonly publishers: readonly number[]
  readonly proceed: () => void
  readonly fail: (error: PlatformError) => void
}

const RECENT_MAX = 10_000
const REVIEW_INTERVAL_MS = 1_000
const REVIEW_MESSAGES = 256

export class DelayedReceipts {
  readonly #meta: Pick<DelayedClient, 'arePending' | 'forget'>
  readonly #reviews: PeriodicTask
  /** Publishers known to have receipts, which are deleted when their sessions end here. The meta service collects those of others. */
  readonly #recent = new BoundedMap<number, true>(RECENT_MAX)
  /** By publisher: ids of messages that may be appended but not yet removed from the meta service. */
  readonly #publishing = new Map<number, Set<number>>()
  /** These messages, by id. */
  readonly #messages = new Map<number, DelayedKey & { readonly publisher: number }>()
  /** Calls of `forget` that are blocked by such messages. */
  #blocked: BlockedForget[] = []
  readonly #inFlight = new Set<{ readonly publishers: readonly number[]; readonly ended: Promise<void> }>()

  constructor(meta: Pick<DelayedClient, 'arePending' | 'forget'>, clock: Clock) {
    this.#meta = meta
    this.#reviews = new PeriodicTask(
      clock,
      REVIEW_INTERVAL_MS,
      () => this.#review().catch(ignoreFailure),
      () => this.#messages.size > 0,
    )
  }

  start(): void {
    this.#reviews.start()
  }

  /** Rejects blocked calls of `forget`. */
  stop(): void {
    this.#reviews.stop()
    const waiting = this.#blocked
    this.#blocked = []
    for (const { fail } of waiting)
      fail(new PlatformError(ERROR_CODES.stopping, 'the node is stopping before its delayed messages are published'))
  }

  /** Notes that the meta service has receipts of the publisher. */
  add(publisher: number): void {
    this.#recent.set(publisher, true)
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
    const known = publishers.filter((publisher) => this.#recent.has(publisher))
    if (known.length === 0) return
    await this.#meta.forget(known)
    for (const publisher of known) this.#recent.delete(publisher)
  }

  /** A running `forget` of any of these publishers. Await it before publishing their messages, or it would delete the new sequence too. */
  pendingForget(publishers: ReadonlySet<number>): Promise<void> | undefined {
    for (const one of this.#inFlight) if (one.publishers.some((publisher) => publishers.has(publisher))) return one.ended
    return undefined
  }

  /** Marks a message as being published. Idempotent. */
  begin(publisher: number, { dueMs, id }: DelayedKey): void {
    this.#messages.set(id, { dueMs, id, publisher })
    const publishing = this.#publishing.get(publisher)
    if (publishing === undefined) this.#publishing.set(publisher, new Set([id]))
    else publishing.add(id)
  }

  /** Finishes the messages that another node, or an attempt with an unknown outcome, has removed. */
  async #review(): Promise<void> {
    for (const keys of slicesOf([...this.#messages.values()], REVIEW_MESSAGES)) {
      const pending = await this.#meta.arePending(keys)
      for (const [at, { id }] of keys.entries()) if (pending[at] === false) this.finish(id)
    }
  }

  /** Marks a message as removed from the meta service, by any node. Ignores unknown ids. */
  finish(id: number): void {
    const publisher = this.#messages.get(id)?.publisher
    if (publisher === undefined) return
    this.#messages.delete(id)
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
