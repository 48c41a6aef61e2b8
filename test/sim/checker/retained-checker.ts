// SPDX-License-Identifier: Apache-2.0
// Checks that the final retained values are consistent with the run's publishes (Q14).

import type { TestMessage } from '../client/client-observer.ts'
import type { RestorePoint } from '../operation/operation.ts'
import { SimFailure } from '../world/world.ts'
import { within } from './subscription-model.ts'

/** Times are logical: indexes in the sequence of observed events. */
interface RetainedPublish {
  readonly message: TestMessage
  readonly began: number
  readonly beganMs: number
  lastSent: number
  /** Undefined while the outcome is unknown. */
  acknowledged: number | undefined
  acknowledgedMs: number
  /** Set if a restore may have lost the publish. It then replaces no other, unless it turns out to be stored. */
  restore?: RestorePoint | undefined
}

export class RetainedChecker {
  readonly #byTopic = new Map<string, RetainedPublish[]>()

  began(message: TestMessage, now: number, nowMs: number): void {
    within(this.#byTopic, message.topic, () => []).push({
      message,
      began: now,
      beganMs: nowMs,
      lastSent: now,
      acknowledged: undefined,
      acknowledgedMs: Number.POSITIVE_INFINITY,
    })
  }

  repeated(message: TestMessage, now: number): void {
    const publish = this.#find(message)
    if (publish === undefined) return
    publish.lastSent = now
    publish.restore = undefined
  }

  acknowledged(message: TestMessage, now: number, nowMs: number): void {
    const publish = this.#find(message)
    if (publish === undefined) return
    publish.acknowledged = now
    publish.acknowledgedMs = nowMs
  }

  /** An abandoned publish may be stored at any later time, even after its publisher's later messages. */
  abandoned(message: TestMessage): void {
    const publish = this.#find(message)
    if (publish !== undefined) publish.lastSent = Number.POSITIVE_INFINITY
  }

  refused(message: TestMessage): void {
    const publishes = this.#byTopic.get(message.topic) ?? []
    const at = publishes.findIndex((publish) => publish.message === message)
    if (at >= 0) publishes.splice(at, 1)
  }

  onRestore(point: RestorePoint): void {
    for (const publish of [...this.#byTopic.values()].flat()) if (publish.acknowledgedMs >= point.fromMs) publish.restore = point
  }

  /** A message in the restored history must be retained too. Only a survivor's metadata may lack it. */
  noteStored(payloads: ReadonlySet<string>): void {
    for (const publish of [...this.#byTopic.values()].flat()) {
      const { message, restore } = publish
      if (restore?.kind !== 'survivor' && message.payload !== '' && payloads.has(message.payload)) publish.restore = undefined
    }
  }

  /** `values` has the retained payload of each topic, as a new subscriber read it in a time interval after traffic ended. */
  check(values: ReadonlyMap<string, string>, fromMs: number, toMs: number): void {
    for (const [topic, payload] of values) {
      if (!this.#byTopic.has(topic)) throw new SimFailure(`retained value ${payload} of ${topic}, which nobody published`)
    }
    for (const [topic, all] of this.#byTopic) {
      const publishes = all.filter(({ beganMs, restore }) => restore === undefined || beganMs <= restore.toMs)
      const value = values.get(topic) ?? ''
      const last = publishes.filter((publish) => !publishes.some((other) => supersedes(other, publish)))
      const candidates = last.filter((publish) => !hasExpired(publish, fromMs)).map(({ message }) => message.payload)
      if (last.some((publish) => mayHaveExpired(publish, toMs))) candidates.push('')
      if (!publishes.some(isStored)) candidates.push('')
      if (candidates.includes(value)) continue
      throw new SimFailure(
        `retained value of ${topic} is '${value}', which can only be one of: ${candidates.map((c) => `'${c}'`).join(', ')}`,
      )
    }
  }

  #find(message: TestMessage): RetainedPublish | undefined {
    return this.#byTopic.get(message.topic)?.find((publish) => publish.message === message)
  }
}

const isStored = ({ acknowledged, restore }: RetainedPublish): boolean => acknowledged !== undefined && restore === undefined

/**
 * Whether `later` has certainly replaced `earlier`: it is stored, and was sent either after `earlier` was acknowledged, or by the same
 * publisher at the same QoS after the last transmission of `earlier`.
 */
function supersedes(later: RetainedPublish, earlier: RetainedPublish): boolean {
  if (later === earlier || !isStored(later)) return false
  if (earlier.acknowledged !== undefined && later.began > earlier.acknowledged) return true
  const { publisher, qos } = earlier.message
  if (later.message.publisher !== publisher || later.began < earlier.lastSent) return false
  return later.message.qos === qos || qos === 0
}

/** A server counts in whole milliseconds. */
const CLOCK_MS = 1

const lifetimeMs = ({ message }: RetainedPublish): number =>
  message.expirySeconds === undefined ? Number.POSITIVE_INFINITY : message.expirySeconds * 1000

const hasExpired = (publish: RetainedPublish, atMs: number): boolean => atMs > publish.acknowledgedMs + lifetimeMs(publish) + CLOCK_MS
const mayHaveExpired = (publish: RetainedPublish, atMs: number): boolean => atMs >= publish.beganMs + lifetimeMs(publish) - CLOCK_MS
