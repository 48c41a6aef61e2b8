// SPDX-License-Identifier: Apache-2.0
// Handles the events of AMQP's queues on the leaders of their logs: forwards dead letters and deletes unused queues. The source keeps a
// dead letter until it is forwarded, and targets drop repeats by origin, so a failover neither loses nor duplicates one (D-1148).
// A letter that a target does not take waits in a lane of the source, and delays only later letters for that target (D-1603).
import { LoopShare } from '#base/async/loop-share'
import type { Component } from '#base/component'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogFields } from '#base/port/logger'
import { RateLimitedLog } from '#base/rate-limited-log'
import {
  type DeadLetter,
  type EnqueueListener,
  type EnqueueOutcome,
  type Forwarded,
  type HeldLetter,
  type QueueId,
  type QueueOwner,
  UNROUTABLE,
} from '#contract/client/queue-client'
import { AmqpError } from '../codec/amqp-error.ts'
import { type AmqpContext, PROTOCOL_NAME } from '../context.ts'
import { type AmqpMessage, decodeMessage } from '../message.ts'
import { queueSettingsOf } from '../topology/arguments.ts'
import type { DeadLetterSettings, Queue } from '../topology/model.ts'
import { archiveOf } from '../topology/queue-archive.ts'
import { deletesItself } from '../topology/queue-lifecycle.ts'
import type { Topology } from '../topology/topology.ts'
import { DESTINATIONS_LANE, isOversizedLane, laneOf, originIn, oversizedLaneOf, uidOfLane } from './dead-letter-lanes.ts'
import { type Copy, DeadLetterSender } from './dead-letter-sender.ts'
import { type DeadMessage, type DeathReason, recordDeath } from './death-history.ts'
import type { Target } from './destination.ts'
import { copiedBytesOf, type Router } from './router.ts'

/** Forwarding waits for the copies in flight once they reach either limit. */
const WINDOW_BYTES = 8 * 1024 * 1024
const WINDOW_COPIES = 4096
const WARNING_INTERVAL_MS = 600_000
/** Addresses the letters that are still held for a target after a change of policies has removed the dead-letter exchange. */
const NO_EXCHANGE: DeadLetterSettings = {
  exchange: '',
  routingKey: undefined,
  isKeyDenied: false,
  isKeyBorrowed: false,
  isAtLeastOnce: true,
  includesRefused: false,
}

interface Route {
  readonly message: AmqpMessage
  readonly targets: readonly Target[]
  /**
   * Why there is no target, unless all routes are cycles. 'limit': routing exceeds a limit, a topic refuses the letter, or the queue
   * has lost its dead-letter exchange.
   */
  readonly problem: 'unroutable' | 'limit' | undefined
}

interface RoutedLetter extends Route {
  readonly letter: DeadLetter
  readonly endCopy: (() => void) | undefined
}

export class DeadLettering implements Component, QueueOwner {
  readonly name = 'amqp dead-lettering'
  #routesVersion = 0
  /** The least space that the copies of a held letter need. */
  #awaitedBytes: number | undefined
  readonly #context: AmqpContext
  readonly #topology: Topology
  readonly #router: Router
  readonly #sender: DeadLetterSender
  readonly #share: LoopShare
  /** The queues that have refused a message or its dead letters. Without this, n full queues behind a fanout would make n! copies. */
  readonly #refusers = new WeakMap<EnqueueListener, Set<Queue>>()
  /** By queue and problem. */
  readonly #logs = new WeakMap<Queue, Map<string, RateLimitedLog>>()

  constructor(context: AmqpContext, topology: Topology, router: Router) {
    this.#context = context
    this.#topology = topology
    this.#router = router
    this.#sender = new DeadLetterSender(context, router)
    this.#share = new LoopShare(context.ports.clock)
    const onChanged = (): void => void this.#routesVersion++
    topology.catalog.watch({ onAdded: onChanged, onRemoved: onChanged })
    topology.catalog.watchPolicies(onChanged)
    router.extend({ refused: (queue, message, sender) => this.#forwardRefused(queue, message, sender) })
  }

  /** Also changes when the letters that were held for lack of space can be routed. */
  get routesVersion(): number {
    if (this.#awaitedBytes !== undefined && this.#awaitedBytes <= this.#space) {
      this.#awaitedBytes = undefined
      this.#routesVersion++
    }
    return this.#routesVersion
  }

  get #space(): number {
    return this.#context.shared.quota?.storage.copySpace('dead-letter') ?? Number.POSITIVE_INFINITY
  }

  /** Must start after the topology is loaded. */
  async start(): Promise<void> {
    this.#context.engine.queues.setOwner(PROTOCOL_NAME, this)
  }

  async stop(): Promise<void> {}

  async onUnused(id: QueueId): Promise<void> {
    const queue = this.#queueOf(id)
    // The policy that made the queue expire may be gone.
    if (deletesItself(queue)) await this.#topology.deleteIfUnused(queue)
  }

  archiveOf({ uid }: QueueId): string | undefined {
    return archiveOf(this.#context, this.#topology.catalog.queueById(uid))
  }

  describe({ uid }: QueueId): LogFields {
    const queue = this.#topology.catalog.queueById(uid)
    return { vhost: queue?.vhost, queue: queue?.name }
  }

  /**
   * Targets drop every sequence up to the highest that they have stored. So no letter is sent behind one that is to be held, except in
   * the same window and to known targets, until the source has committed that.
   */
  async forward(id: QueueId, letters: readonly DeadLetter[], lanes: ReadonlySet<number>): Promise<readonly Forwarded[]> {
    await this.#topology.upToDate()
    const source = this.#queueOf(id)
    const results: Forwarded[] = []
    const window: RoutedLetter[] = []
    let load = 0
    let isBehindUnroutable = false
    for (const letter of letters) {
      await this.#share.enter()
      const route = this.#routeLetter(source, letter)
      if (route.targets.length === 0) {
        results.push({ letter, lanes: route.isKept ? [UNROUTABLE] : [], isCopy: false })
        isBehindUnroutable ||= route.isKept
      } else if (!isBehindUnroutable) {
        const copiedBytes = copiedBytesOf(route.targets, route.message)
        window.push({ letter, ...route, endCopy: copiedBytes > 0 ? this.#context.shared.quota?.storage.beginCopy(copiedBytes) : undefined })
        const bytes = letter.headers.length + letter.payload.length
        load += route.targets.length * Math.max(bytes / WINDOW_BYTES, 1 / WINDOW_COPIES)
      }
      if (load < 1) continue
      const sent = await this.#sendWindow(source, window.splice(0), lanes)
      results.push(...sent)
      if (sent.some((result) => result.lanes.length > 0)) return results
      load = 0
    }
    return [...results, ...(await this.#sendWindow(source, window, lanes))]
  }

  async retry(id: QueueId, lane: number, letters: readonly HeldLetter[]): Promise<readonly Forwarded[]> {
    await this.#topology.upToDate()
    const source = this.#queueOf(id)
    if (lane === DESTINATIONS_LANE) return await this.#retryDestinations(source, letters)
    const target = this.#topology.catalog.queueById(uidOfLane(lane))
    if (target === undefined) return letters.map(withoutTarget)
    // A policy can change the target's limit in either direction.
    const wasOversized = isOversizedLane(lane)
    const copies: (Copy & { readonly letter: HeldLetter })[] = []
    for (const letter of letters) {
      await this.#share.enter()
      const { message } = this.#recordDeath(source, decodeMessage(letter.headers, letter.payload), letter.reason)
      if (wasOversized && this.#isOversized(source, target, message)) break
      // Later letters have passed an oversized one, so the target would take its sequence for a repeat.
      const origin = wasOversized ? { id: oversizedLaneOf(source), sequence: letter.position + 1 } : letter.origin
      copies.push({ letter, target, message, origin: originIn(source.id, origin) })
    }
    const outcomes = await this.#sender.send(copies)
    const [head] = copies
    if (!wasOversized && head !== undefined && outcomes.get(head) === 'full' && this.#isOversized(source, target, head.message))
      return [{ letter: head.letter, lanes: [oversizedLaneOf(target)], isCopy: head.letter.isCopy }]
    const firstKept = copies.findIndex((copy) => outcomes.get(copy) === 'deleted' || this.#mustHold(source, target, outcomes.get(copy)))
    return letters.slice(0, firstKept < 0 ? copies.length : firstKept).map((letter) => ({ letter, lanes: [], isCopy: true }))
  }

  async canRoute(id: QueueId, letters: readonly DeadLetter[]): Promise<boolean> {
    const source = this.#queueOf(id)
    for (const letter of letters) {
      await this.#share.enter()
      const { targets, isKept } = this.#routeLetter(source, letter)
      if (targets.length > 0 || !isKept) return true
    }
    return false
  }

  /** A target that has a lane gets the letter through it. */
  async #sendWindow(source: Queue, window: readonly RoutedLetter[], existing: ReadonlySet<number>): Promise<Forwarded[]> {
    const plans = window.map(({ letter, message, targets }) => {
      const lanes = new Set<number>()
      const copies: Copy[] = []
      for (const target of targets)
        if (target.kind === 'queue' && this.#isOversized(source, target, message)) lanes.add(oversizedLaneOf(target))
        else if (target.kind === 'queue' && existing.has(laneOf(target))) lanes.add(laneOf(target))
        else copies.push({ target, message, origin: originIn(source.id, letter.origin) })
      return { letter, lanes, copies }
    })
    const outcomes = await this.#sender.send(plans.flatMap(({ copies }) => copies)).finally(() => {
      for (const { endCopy } of window) endCopy?.()
    })
    return plans.map(({ letter, lanes, copies }) => {
      for (const copy of copies) if (this.#mustHold(source, copy.target, outcomes.get(copy))) lanes.add(laneOf(copy.target))
      const isTargetless = lanes.size === 0 && copies.every((copy) => outcomes.get(copy) === 'deleted')
      if (isTargetless && this.#keepsUnroutable(source)) lanes.add(UNROUTABLE)
      return { letter, lanes: [...lanes], isCopy: copies.some((copy) => outcomes.get(copy) === 'stored') }
    })
  }

  /** A letter that is refused again goes to the end of the lane, because the reason may be the letter itself. */
  async #retryDestinations(source: Queue, letters: readonly HeldLetter[]): Promise<Forwarded[]> {
    const retries: Promise<Forwarded>[] = []
    for (const letter of letters) {
      await this.#share.enter()
      const { message, targets } = this.#route(source, decodeMessage(letter.headers, letter.payload), letter.reason)
      const copies = targets
        .filter(({ kind }) => kind !== 'queue')
        .map((target) => ({ target, message, origin: originIn(source.id, letter.origin) }))
      const toResult = (outcomes: ReadonlyMap<Copy, EnqueueOutcome>): Forwarded => {
        const isHeld = copies.some((copy) => this.#mustHold(source, copy.target, outcomes.get(copy)))
        return copies.length === 0 ? withoutTarget(letter) : { letter, lanes: isHeld ? [DESTINATIONS_LANE] : [], isCopy: letter.isCopy }
      }
      retries.push(this.#sender.send(copies).then(toResult))
    }
    return await Promise.all(retries)
  }

  #mustHold(source: Queue, target: Target, outcome: EnqueueOutcome | undefined): boolean {
    if (outcome === 'stored' || outcome === 'deleted') return false
    const isHeld = outcome !== 'full' || isAtLeastOnce(source)
    const problem = outcome === 'full' ? 'a target queue is full' : 'a target is unavailable or refuses them'
    this.#warn(source, `${isHeld ? 'holding' : 'dropping'} dead letters: ${problem}`, {
      target: target.kind === 'queue' ? target.name : undefined,
    })
    return isHeld
  }

  #isOversized(source: Queue, target: Queue, { body }: AmqpMessage): boolean {
    if (!isAtLeastOnce(source) || target.type === 'stream') return false
    const { overflow, bytesMax = Number.POSITIVE_INFINITY } = queueSettingsOf(target)
    if (overflow !== 'reject' || body.length <= bytesMax) return false
    this.#warn(source, 'holding dead letters: they exceed the x-max-length-bytes of a target queue', { target: target.name })
    return true
  }

  #keepsUnroutable(source: Queue, routingKey?: string): boolean {
    const isKept = isAtLeastOnce(source)
    this.#warn(source, `${isKept ? 'holding' : 'dropping'} dead letters: the dead-letter exchange is missing or has no route`, {
      routingKey,
    })
    return isKept
  }

  async #forwardRefused(queue: Queue, original: AmqpMessage, sender: EnqueueListener): Promise<EnqueueOutcome> {
    const refusers = this.#refusers.get(sender) ?? new Set()
    if (refusers.has(queue)) return 'full'
    const { message, targets, problem } = this.#withinQuota(queue, this.#route(queue, original, 'overflow'))
    if (targets.length === 0) return problem === 'limit' ? 'failed' : 'full'
    return await new Promise((resolve) => {
      const listener: EnqueueListener = { onEnqueued: (_tag, outcome) => resolve(outcome) }
      this.#refusers.set(listener, refusers.add(queue))
      this.#router.deliver(targets, message, listener, 0)
    })
  }

  /** `isKept` says whether a letter without targets is held or dropped. */
  #routeLetter(source: Queue, { headers, payload, reason }: DeadLetter): Route & { readonly isKept: boolean } {
    const route = this.#withinQuota(source, this.#route(source, decodeMessage(headers, payload), reason))
    const isKept = route.problem === 'limit' || (route.problem === 'unroutable' && this.#keepsUnroutable(source, route.message.routingKey))
    return { ...route, isKept }
  }

  #withinQuota(source: Queue, route: Route): Route {
    const bytes = copiedBytesOf(route.targets, route.message)
    if (bytes === 0 || bytes <= this.#space) return route
    this.#awaitedBytes = Math.min(bytes, this.#awaitedBytes ?? bytes)
    this.#warn(source, `holding dead letters for several queues: ${this.#context.shared.quota?.refuse('storedBytes')}`)
    return { ...route, targets: [], problem: 'limit' }
  }

  #route(source: Queue, original: AmqpMessage, reason: DeathReason): Route {
    const { message, cycleQueues } = this.#recordDeath(source, original, reason)
    if (source.deadLetter === undefined) {
      this.#warn(source, 'holding dead letters: a change of policies has removed the dead-letter exchange')
      return { message, targets: [], problem: 'limit' }
    }
    const exchange = this.#topology.catalog.exchange(source.vhost, message.exchange)
    try {
      const all = exchange === undefined ? [] : this.#router.routeDeferred(exchange, message, 'dead-letter')
      const targets = all.filter((target) => target.kind !== 'queue' || !cycleQueues.has(target.name))
      if (targets.length < all.length) this.#warn(source, 'dropping dead letters that would return to a queue without having been rejected')
      return { message, targets, problem: all.length === 0 ? 'unroutable' : undefined }
    } catch (error) {
      if (!(error instanceof AmqpError)) throw error
      this.#warn(source, 'holding dead letters that cannot be routed', { reason: error.text })
      return { message, targets: [], problem: 'limit' }
    }
  }

  #recordDeath(source: Queue, original: AmqpMessage, reason: DeathReason): DeadMessage {
    const death = {
      queue: source.name,
      reason,
      timeMs: this.#context.ports.clock.realtime(),
      isDeadLetterKeyDenied: source.deadLetter?.isKeyDenied,
    }
    return recordDeath(original, death, source.deadLetter ?? NO_EXCHANGE)
  }

  /** No row names the queue's log while it is being declared or deleted. The call is repeated until either has finished. */
  #queueOf({ log, uid }: QueueId): Queue {
    const queue = this.#topology.catalog.queueById(uid)
    if (queue?.id.log !== log) throw new PlatformError(ERROR_CODES.notReady, `queue ${uid} is being declared or deleted`)
    return queue
  }

  #warn(queue: Queue, text: string, fields?: LogFields): void {
    const logs = this.#logs.get(queue) ?? new Map<string, RateLimitedLog>()
    const log = logs.get(text) ?? new RateLimitedLog(this.#context.ports, 'warn', text, WARNING_INTERVAL_MS)
    this.#logs.set(queue, logs.set(text, log))
    log.log({ vhost: queue.vhost, queue: queue.name, exchange: queue.deadLetter?.exchange, ...fields })
  }
}

const isAtLeastOnce = (source: Queue): boolean => (source.deadLetter ?? NO_EXCHANGE).isAtLeastOnce

/** The only copy of a letter is routed again when its target is gone. */
const withoutTarget = (letter: HeldLetter): Forwarded => ({ letter, lanes: letter.isCopy ? [] : [UNROUTABLE], isCopy: false })
