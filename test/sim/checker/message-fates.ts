// SPDX-License-Identifier: Apache-2.0
// What restores and deleted topics may do to each MQTT message. Without them, no message is excused from any rule.
import type { TestMessage } from '../client/client-observer.ts'
import type { RestorePoint, TopicDeletion } from '../operation/operation.ts'

interface Fate {
  /** The server publishes a will or delayed message from the metadata, at a time that no client knows. */
  readonly isDeferred: boolean
  readonly sentMs: number
  acknowledgedMs: number
  /** Set by a restore that does not certainly include the message, until its publisher sends it again. */
  restored?: 'unknown' | 'erased' | undefined
  /** The message was in flight while the restored backup was taken. */
  wasInFlight?: boolean
  mayRepeat?: boolean
}

export class MessageFates {
  readonly nowMs: () => number
  readonly #fates = new Map<TestMessage, Fate>()
  #deletion: Readonly<TopicDeletion> | undefined
  /** The number of CONNECTs since the restore, by client. */
  readonly #connects = new Map<string, number>()

  constructor(nowMs: () => number) {
    this.nowMs = nowMs
  }

  sent(message: TestMessage, isWill: boolean): void {
    const isDeferred = isWill || message.delaySeconds !== undefined
    this.#fates.set(message, { isDeferred, sentMs: this.nowMs(), acknowledgedMs: Number.POSITIVE_INFINITY })
  }

  acknowledged(message: TestMessage): void {
    const fate = this.#fates.get(message)
    if (fate !== undefined) fate.acknowledgedMs = this.nowMs()
  }

  connectSent(client: string): void {
    this.#connects.set(client, (this.#connects.get(client) ?? 0) + 1)
  }

  /** A restored server recognizes a retransmission only on the first connection, and only if it is not delayed (D-2505). */
  repeated(message: TestMessage): void {
    const fate = this.#fates.get(message)
    if (fate === undefined) return
    fate.restored = undefined
    if (fate.wasInFlight && (fate.isDeferred || this.#connects.get(message.publisher) !== 1)) fate.mayRepeat = true
  }

  onDeletion(deletion: Readonly<TopicDeletion>): void {
    this.#deletion = deletion
  }

  /** `wasPublished`: whether a subscriber had a deferred message before the backup began. Otherwise it may be on its way to a log. */
  onRestore({ kind, fromMs, toMs }: RestorePoint, wasPublished: (message: TestMessage) => boolean): void {
    this.#connects.clear()
    for (const [message, fate] of this.#fates) {
      if (fate.sentMs > toMs) {
        fate.restored = 'erased'
        continue
      }
      const mayBeMoving = fate.isDeferred && fate.sentMs + (message.delaySeconds ?? 0) * 1000 <= toMs
      fate.wasInFlight = fate.acknowledgedMs >= fromMs
      fate.mayRepeat = mayBeMoving && kind !== 'image'
      if (fate.wasInFlight || (mayBeMoving && kind === 'survivor' && !wasPublished(message))) fate.restored = 'unknown'
    }
  }

  mayBeGone(message: TestMessage): boolean {
    return this.#fates.get(message)?.restored !== undefined || this.mayBeDeleted(message)
  }

  mayBeDeleted(message: TestMessage): boolean {
    const sentMs = this.#fates.get(message)?.sentMs ?? 0
    return message.topic === this.#deletion?.topic && sentMs + (message.delaySeconds ?? 0) * 1000 <= this.#deletion.keptAfterMs
  }

  /** Whether the message was sent only to the lost cluster, after the backup. */
  isErased(message: TestMessage): boolean {
    return this.#fates.get(message)?.restored === 'erased'
  }

  isDeleted(message: TestMessage): boolean {
    const fate = this.#fates.get(message)
    return message.topic === this.#deletion?.topic && fate?.isDeferred === false && fate.acknowledgedMs < this.#deletion.goneBeforeMs
  }

  /** How many more copies than usual may be stored. */
  extraCopies(message: TestMessage): number {
    return this.#fates.get(message)?.mayRepeat === true ? 1 : 0
  }
}
