// SPDX-License-Identifier: Apache-2.0
// Handles the events of AMQP's queues on the leaders of their logs: forwards dead letters and deletes unused queues. The source keeps a
// dead letter until it is forwarded, and targets drop repeats by origin, so a failover neither loses nor duplicates one (D-1148).
import { LoopShare } from '#base/async/loop-share'
import type { Component } from '#base/component'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogFields } from '#base/port/logger'
import type { DeadLetter, EnqueueListener, EnqueueOutcome, Origin, QueueId, QueueOwner } from '#contract/client/queue-client'
import { AmqpError } from '../codec/amqp-error.ts'
import { type AmqpContext, PROTOCOL_NAME } from '../context.ts'
import { type AmqpMessage, decodeMessage } from '../message.ts'
import type { Queue } from '../topology/model.ts'
import type { Topology } from '../topology/topology.ts'
import { type DeathReason, recordDeath } from './death-history.ts'
import type { Target } from './destination.ts'
import type { Router } from './router.ts'

/** Forwarding waits for the copies in flight once they reach either limit. */
const WINDOW_BYTES = 8 * 1024 * 1024
const WINDOW_COPIES = 4096

interface RoutedLetter {
  readonly message: AmqpMessage
  readonly targets: readonly Target[]
  readonly origin: Origin | undefined
}

export class DeadLettering implements Component, QueueOwner {
  readonly name = 'amqp dead-lettering'
  readonly #context: AmqpContext
  readonly #topology: Topology
  readonly #router: Router
  readonly #share: LoopShare
  /** The queues that have refused a message or its dead letters. Without this, n full queues behind a fanout would make n! copies. */
  readonly #refusers = new WeakMap<EnqueueListener, Set<Queue>>()
  /** The problems that were logged for each queue. */
  readonly #logged = new WeakMap<Queue, Set<string>>()

  constructor(context: AmqpContext, topology: Topology, router: Router) {
    this.#context = context
    this.#topology = topology
    this.#router = router
    this.#share = new LoopShare(context.ports.clock)
    router.extend({ refused: (queue, message, sender) => this.#forwardRefused(queue, message, sender) })
  }

  /** Must start after the topology is loaded. */
  async start(): Promise<void> {
    this.#context.engine.queues.setOwner(PROTOCOL_NAME, this)
  }

  async stop(): Promise<void> {}

  async onUnused(id: QueueId): Promise<void> {
    await this.#topology.deleteIfUnused(this.#queueOf(id))
  }

  describe({ uid }: QueueId): LogFields {
    const queue = this.#topology.catalog.queueById(uid)
    return { vhost: queue?.vhost, queue: queue?.name }
  }

  async forward(id: QueueId, letters: readonly DeadLetter[]): Promise<void> {
    await this.#topology.upToDate()
    const source = this.#queueOf(id)
    const isAtLeastOnce = source.deadLetter?.isAtLeastOnce === true
    const window: RoutedLetter[] = []
    let load = 0
    for (const { headers, payload, reason, origin } of letters) {
      await this.#share.enter()
      const routed = this.#route(source, decodeMessage(headers, payload), reason, origin)
      if (routed === undefined) continue
      window.push(routed)
      load += routed.targets.length * Math.max((headers.length + payload.length) / WINDOW_BYTES, 1 / WINDOW_COPIES)
      // Later letters must not overtake one that is held, or their target would take its retry for a duplicate.
      const mustWait = isAtLeastOnce && routed.targets.length === 0
      if (load < 1 && !mustWait) continue
      await this.#sendAll(source, window.splice(0))
      load = 0
    }
    await this.#sendAll(source, window)
  }

  /** Rejects if the letters must be offered again. */
  async #sendAll(source: Queue, letters: readonly RoutedLetter[]): Promise<void> {
    for (const outcome of new Set(await Promise.all(letters.map((letter) => this.#send(letter))))) {
      if (outcome === 'stored') continue
      if (outcome === 'failed') throw retryLater(source, 'a target is unavailable')
      const problem = outcome === 'full' ? 'a target queue is full' : 'the dead-letter exchange is missing or has no route'
      const isKept = source.deadLetter?.isAtLeastOnce === true
      this.#logOnce(source, `${isKept ? 'holding' : 'dropping'} dead letters: ${problem}`)
      if (isKept) throw retryLater(source, problem)
    }
  }

  async #forwardRefused(queue: Queue, message: AmqpMessage, sender: EnqueueListener): Promise<EnqueueOutcome> {
    const refusers = this.#refusers.get(sender) ?? new Set()
    if (refusers.has(queue)) return 'full'
    const routed = this.#route(queue, message, 'overflow', undefined)
    return routed === undefined ? 'full' : await this.#send(routed, refusers.add(queue))
  }

  /** Returns undefined for a message that is dropped because all its routes are cycles. */
  #route(source: Queue, original: AmqpMessage, reason: DeathReason, origin: Origin | undefined): RoutedLetter | undefined {
    if (source.deadLetter === undefined) return undefined
    const death = { queue: source.name, reason, timeMs: this.#context.ports.clock.realtime() }
    const { message, cycleQueues } = recordDeath(original, death, source.deadLetter)
    const all = this.#targetsOf(source, message)
    const targets = all.filter((target) => target.kind !== 'queue' || !cycleQueues.has(target.name))
    if (targets.length < all.length) {
      this.#logOnce(source, 'dropping dead letters that would return to a queue without having been rejected')
      if (targets.length === 0) return undefined
    }
    return { message, targets, origin }
  }

  #targetsOf(source: Queue, message: AmqpMessage): readonly Target[] {
    const exchange = this.#topology.catalog.exchange(source.vhost, message.exchange)
    try {
      return exchange === undefined ? [] : this.#router.routeTo(exchange, message)
    } catch (error) {
      if (!(error instanceof AmqpError)) throw error
      this.#logOnce(source, 'holding dead letters that cannot be routed', error.text)
      throw retryLater(source, error.text)
    }
  }

  /** A letter without targets has the outcome 'deleted', like one whose targets have just been deleted. */
  async #send({ targets, message, origin }: RoutedLetter, refusers?: Set<Queue>): Promise<EnqueueOutcome> {
    if (targets.length === 0) return 'deleted'
    return await new Promise((resolve) => {
      const listener: EnqueueListener = { onEnqueued: (_tag, outcome) => resolve(outcome) }
      if (refusers !== undefined) this.#refusers.set(listener, refusers)
      this.#router.deliver(targets, message, listener, 0, origin)
    })
  }

  /** A queue has no row while it is being declared or deleted. The call is repeated until either has finished. */
  #queueOf({ uid }: QueueId): Queue {
    const queue = this.#topology.catalog.queueById(uid)
    if (queue === undefined) throw new PlatformError(ERROR_CODES.notReady, `queue ${uid} is being declared or deleted`)
    return queue
  }

  #logOnce(queue: Queue, text: string, reason?: string): void {
    const logged = this.#logged.get(queue) ?? new Set()
    if (logged.has(text)) return
    this.#logged.set(queue, logged.add(text))
    this.#context.ports.logger.log('warn', text, { vhost: queue.vhost, queue: queue.name, exchange: queue.deadLetter?.exchange, reason })
  }
}

const retryLater = ({ name }: Queue, reason: string): PlatformError =>
  new PlatformError(ERROR_CODES.notReady, `cannot forward the dead letters of queue '${name}': ${reason}`)
