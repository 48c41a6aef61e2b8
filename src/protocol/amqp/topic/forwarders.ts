// SPDX-License-Identifier: Apache-2.0
// Runs a forwarder for each log that this node leads and that may hold a forwarded topic. Nothing runs while there is no such topic.

import { CoalescedCall } from '#base/async/coalesced-call'
import { waitAtMost } from '#base/async/deadline'
import { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { LogId } from '#contract/client/engine-client'
import { type MessagePlace, pageOfReaders, pendingState, type ReaderPage, readRecordAt } from '#contract/client/message-readers'
import type { RetentionHoldSink } from '#contract/client/retention-holds'
import type { AmqpContext } from '../context.ts'
import { DELAYED_FILTER } from '../delayed/delayed-exchanges.ts'
import type { Router } from '../routing/router.ts'
import { DELAYED_EXCHANGE_TYPE } from '../topology/model.ts'
import type { Topology } from '../topology/topology.ts'
import { BindingBarrier } from './binding-barrier.ts'
import { reportBindingHolds } from './binding-holds.ts'
import { AMQP_PUBLISHER } from './conversion.ts'
import { CursorStore } from './cursor-store.ts'
import { ForwardedTopics } from './forwarded-topics.ts'
import { LogForwarder, type LogForwarderDeps } from './log-forwarder.ts'

/** How often leadership is checked and cursors are saved. */
const TICK_MS = 500
const WARNING_INTERVAL_MS = 60_000
const READS_MAX = 8
const STOP_MS_MAX = 1_000

export class Forwarders implements Component {
  readonly name = 'amqp forwarders'
  readonly #context: AmqpContext
  readonly #topology: Topology
  readonly #topics: ForwardedTopics
  readonly #cursors: CursorStore
  readonly #deps: LogForwarderDeps
  readonly #running = new Map<LogId, LogForwarder>()
  readonly #changes = new CoalescedCall(async () => this.#reconcile())
  /** When each warning may be logged again. */
  readonly #quietUntilMs = new Map<string, number>()
  #timer: Timer | undefined
  #isWatching = false
  #isActive = false

  constructor(context: AmqpContext, topology: Topology, router: Router) {
    const { clock, metrics } = context.ports
    const topics = new ForwardedTopics(topology, router, () => this.#onTopicsChanged())
    const cursors = new CursorStore(context)
    const lost = metrics.counter('robustmq_amqp_forwarder_lost_total', 'Messages of bound topics that could not be forwarded to queues.')
    this.#context = context
    this.#topology = topology
    this.#topics = topics
    this.#cursors = cursors
    this.#deps = {
      clock,
      store: context.engine,
      lineage: context.engine.lineage,
      isForwarded: (log) => {
        const description = context.engine.describe(log)
        return description !== undefined && topics.all.concerns(description)
      },
      topology,
      router,
      topics,
      cursors,
      share: new LoopShare(clock),
      reads: new Semaphore(READS_MAX),
      onFailure: (log, reason) => this.#warn('cannot forward messages to queues, retrying', log, reason),
      onLost: (log, count, reason) => {
        lost.add(count)
        this.#warn('messages were not forwarded to queues', log, reason)
      },
    }
    metrics.gauge(
      'robustmq_amqp_forwarder_lagging_queues',
      'Full or unavailable queues for which messages wait in the logs that this node leads.',
      () => new Set([...this.#running.values()].flatMap(({ laggingUids }) => [...laggingUids])).size,
    )
    const barrier = new BindingBarrier(context, topology, topics, cursors, (logs) => this.#drain(logs))
    topology.setHooks({
      beforeBindingChange: ({ source, routingKey }, isNew) => barrier.pass(topics.filtersThrough(source, routingKey), isNew),
      beforeNewExchange: ({ type }) => barrier.pass(type === DELAYED_EXCHANGE_TYPE ? [DELAYED_FILTER] : []),
    })
  }

  /** Must run after the topology is loaded, and before MQTT clients are served, whose QoS 0 messages may have to be stored. */
  async start(): Promise<void> {
    this.#isActive = true
    this.#context.shared.messaging.router.forceDurableWhere(this.#topics.all)
    this.#topology.catalog.watch(this.#topics)
    await this.#changes.join()
  }

  async stop(): Promise<void> {
    this.#isActive = false
    this.#timer?.cancel()
    const forwarders = [...this.#running.values()]
    this.#running.clear()
    for (const forwarder of forwarders) forwarder.stop()
    await waitAtMost(this.#deps.clock, STOP_MS_MAX, Promise.all(forwarders.map((forwarder) => forwarder.save())))
  }

  /** Uses the saved cursors, because every replica of a log reclaims its own disk space. */
  async reportRetentionHolds(sink: RetentionHoldSink): Promise<void> {
    const { engine } = this.#context
    await this.#topology.upToDate()
    const logs = engine.logs().flatMap((log) => (this.#topics.all.concerns(log) ? log.id : []))
    const deps = { topology: this.#topology, topics: this.#topics, cursors: this.#cursors, share: this.#deps.share }
    await reportBindingHolds(deps, logs, sink)
  }

  /** 'passed' means that the queue has the message. A message of an AMQP client reaches its queues without a forwarder. */
  async readersOf(place: MessagePlace, after: string | undefined, limit: number): Promise<ReaderPage> {
    const record = place.isDurable && this.#topics.all.size > 0 ? await readRecordAt(this.#context.engine, place, [place.topic]) : undefined
    const queues = record === undefined ? [] : this.#topics.queuesOf(record)
    const { next = 0, lagging = [] } = queues.length === 0 ? {} : await this.#cursors.load(place.log)
    const behind = new Map(lagging)
    return await pageOfReaders(
      queues.map(({ name, vhost: via, uid }) => ({ name, via, uid })),
      after,
      limit,
      ({ uid }) => (place.publisher === AMQP_PUBLISHER || place.position < (behind.get(uid) ?? next) ? 'passed' : pendingState(place)),
    )
  }

  #warn(text: string, log: LogId, reason: string): void {
    const { clock, logger } = this.#context.ports
    if (clock.monotonic() < (this.#quietUntilMs.get(text) ?? 0)) return
    this.#quietUntilMs.set(text, clock.monotonic() + WARNING_INTERVAL_MS)
    logger.log('warn', text, { log, reason })
  }

  #onTopicsChanged(): void {
    this.#context.shared.messaging.router.invalidate()
    void this.#changes.join()
  }

  #reconcile(): void {
    if (!this.#isActive) return
    const { engine, nodes } = this.#context
    const { all } = this.#topics
    const isLed = (log: LogId): boolean => engine.partitions.replicaSetOf(log).leader === nodes.self
    const wanted = new Set(engine.logs().flatMap((log) => (all.concerns(log) && isLed(log.id) ? log.id : [])))
    for (const [log, forwarder] of this.#running) {
      if (wanted.delete(log)) continue
      forwarder.stop()
      this.#running.delete(log)
      if (engine.describe(log) === undefined) void this.#cursors.remove(log).catch(ignoreFailure)
    }
    for (const log of wanted) this.#add(log)
    if (all.size > 0) this.#timer ??= this.#deps.clock.after(TICK_MS, this.#tick)
  }

  #add(log: LogId): void {
    if (!this.#isWatching) this.#context.engine.partitions.watch((grown) => this.#running.get(grown)?.wake())
    this.#isWatching = true
    const forwarder = new LogForwarder(log, this.#deps)
    this.#running.set(log, forwarder)
    forwarder.wake()
  }

  readonly #tick = (): void => {
    this.#timer = undefined
    this.#reconcile()
    for (const forwarder of this.#running.values()) void forwarder.save().catch(ignoreFailure)
  }

  /** Resolves with the logs that this node forwards and has drained. */
  async #drain(logs: readonly LogId[]): Promise<readonly LogId[]> {
    await this.#context.engine.partitions.catchUp(logs)
    this.#reconcile()
    const forwarders = new Map(this.#running)
    await Promise.all(logs.map((log) => forwarders.get(log)?.drain()))
    return logs.filter((log) => forwarders.has(log) && forwarders.get(log) === this.#running.get(log))
  }
}
