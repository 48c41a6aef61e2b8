// SPDX-License-Identifier: Apache-2.0
// Runs the workload's clients, and compares their ledgers with what was acknowledged.

import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { qualifiedName } from '#base/tenant-name'
import type { SimRandom } from '../sim/world/random.ts'
import { Client, type ConsumerState, type Endpoint, type NextBatch, newConsumerState, type Target } from './client/client.ts'
import { Device } from './client/device.ts'
import { RETENTION_MINUTES, TENANTS, USER } from './configuration.ts'
import { type Deployment, RECOVERY } from './deployment.ts'
import { Ledger, type Mark, type Outcome, type Series } from './ledger.ts'
import type { SoakScope } from './node.ts'
import { type ConsumerPlan, type Namespace, planWorkload } from './workload.ts'

/** Each series gets this many at each tick, unless its last batch is unanswered. */
const MESSAGES_PER_TICK = 10
const DEVICES_PER_TENANT = 300
/** Four retention checks, each of which starts a compaction. */
const COMPACTION_MS = 60_000
/** The age up to which a replay must be complete. Older messages could expire before it has read them. */
const HISTORY_MS = RETENTION_MINUTES * 60_000 - RECOVERY.timeoutMs

interface Consumer {
  readonly plan: ConsumerPlan
  readonly ledger: Ledger
  readonly state: ConsumerState
  readonly client: Client
}

/** Epoch milliseconds that enclose the writing of a recovery point. */
interface PointTimes {
  readonly beganAfterMs: number
  readonly completedMs: number
}

/** The state of the traffic just before a tick. */
interface Moment {
  readonly atMs: number
  readonly sent: Mark
  /** Every earlier message has its outcome. */
  readonly settled: Mark
  readonly received: ReadonlyMap<Consumer, Mark>
}

export class Traffic {
  readonly #scope: SoakScope
  readonly #deployment: Deployment
  readonly #random: SimRandom
  readonly #ticks = new EventEmitter().setMaxListeners(0)
  readonly #series: readonly Series[]
  readonly #plans: readonly ConsumerPlan[]
  readonly #producers: readonly Client[]
  readonly #consumers: readonly Consumer[]
  readonly #edgeSeries: ReadonlySet<Series>
  readonly #history: Moment[] = []
  #ticker: NodeJS.Timeout | undefined
  #isPaused = false

  constructor(scope: SoakScope, deployment: Deployment, random: SimRandom) {
    this.#scope = scope
    this.#deployment = deployment
    this.#random = random
    const { producers, consumers } = planWorkload(random, deployment.storeUrl)
    this.#plans = consumers
    this.#series = producers.flatMap(({ routes }) => routes.map(({ series }) => series))
    this.#edgeSeries = new Set(
      producers.flatMap(({ namespace, routes }) => (namespace === 'edge' ? routes.map(({ series }) => series) : [])),
    )
    this.#producers = producers.map(({ name, namespace, routes, produce }) => {
      const nextBatch: NextBatch = async (signal) => {
        await once(this.#ticks, 'tick', { signal })
        return routes.flatMap((route) => Array.from({ length: MESSAGES_PER_TICK }, () => ({ ...route, ...route.series.next() })))
      }
      return new Client(name, this.#targetOf(namespace), random, (connection) => produce(connection, nextBatch))
    })
    this.#consumers = consumers
      .filter(({ kind }) => kind === 'live' || kind === 'resumable')
      .map((plan) => this.#startConsumer(plan, new Ledger(plan.name, plan.routes, plan)))
    scope.after(() => {
      clearInterval(this.#ticker)
      for (const producer of this.#producers) void producer.stop()
    })
  }

  async start(tickMs: number): Promise<void> {
    await this.#until(this.#consumers, ({ state, plan }) => (state.isSubscribed ? [] : [`${plan.name} has not subscribed`]))
    for (const producer of this.#producers) producer.start()
    this.#ticker = setInterval(() => {
      if (this.#isPaused) return
      this.#history.push(this.#moment())
      this.#ticks.emit('tick')
    }, tickMs)
  }

  /** Resolves while a batch of every producer is probably in flight. */
  async inFlight(): Promise<void> {
    await once(this.#ticks, 'tick')
    await pause(this.#random.range(0, 400))
  }

  /** Disconnects each resumable consumer with this probability, until the next `verify`. */
  async disconnect(probability: number): Promise<void> {
    const chosen = this.#ofKind('resumable').filter(() => this.#random.chance(probability))
    await Promise.all(chosen.map(({ client }) => client.stop()))
  }

  /** Resolves with the end of each series' acknowledged messages, once each has a new one. */
  async progress(): Promise<Mark> {
    const before = this.#mark()
    await this.#until([], undefined, (series) => series.outcomes.includes('acknowledged', before.get(series)))
    return new Map(this.#series.map((series) => [series, series.outcomes.lastIndexOf('acknowledged') + 1]))
  }

  /** Connects a fleet. Then its devices and all other clients lose their connections at once, and reconnect. */
  async reconnectStorm(): Promise<void> {
    const devices = TENANTS.flatMap((tenant) =>
      Array.from({ length: DEVICES_PER_TENANT }, (_, at) => new Device(`fleet/device/${at}`, this.#targetOf(tenant), this.#random)),
    )
    this.#scope.log(`fault: reconnect storm of all clients and ${devices.length} devices`)
    await Promise.all(devices.map((device) => device.comeOnline()))
    await this.inFlight()
    for (const client of [...this.#producers, ...this.#consumers.map((consumer) => consumer.client)]) client.interrupt()
    await Promise.all(devices.map((device) => device.reconnect()))
  }

  /** Requires that every producer gets a new message acknowledged, and that every consumer catches up with it. */
  async verify(): Promise<void> {
    for (const { client } of this.#consumers) client.start()
    await this.#catchUp(this.#consumers, await this.progress())
  }

  /**
   * Calls `backUp` while the resumable consumers are offline with a backlog. Copies of them then continue on the node that
   * `restore` starts, and the producers pause, so that the check ends before the backlog expires. Returns the size of the replayed history.
   */
  async verifyBackup(backUp: () => Promise<void>, restore: () => Promise<Endpoint>): Promise<number> {
    await this.disconnect(1)
    const mark = await this.progress()
    // The edge has acknowledged some messages, which the backup has only once they have crossed the link.
    await this.#catchUp(this.#ofKind('live'), mark)
    await backUp()
    const copies = this.#ofKind('resumable').map(({ plan, ledger, state }) => ({
      plan,
      ledger: ledger.copy(`restored ${plan.name}`),
      state: structuredClone(state),
    }))
    for (const { client } of this.#consumers) client.start()
    this.#isPaused = true
    const restored = await restore()
    const consumers = copies.map(({ plan, ledger, state }) => this.#startConsumer(plan, ledger, restored, state))
    await this.#catchUp(consumers, mark)
    await Promise.all(consumers.map(({ client }) => client.stop()))
    const replayed = await this.#verifyStored(mark, restored)
    this.#isPaused = false
    return replayed
  }

  /**
   * The node that `restore` starts must have everything that the cluster had acknowledged before the point began, and nothing that
   * was sent after it had completed. New copies of the resumable consumers must get what the originals had not yet received.
   * Returns the size of the replayed history.
   */
  async verifyPoint({ beganAfterMs, completedMs }: PointTimes, restore: () => Promise<Endpoint>): Promise<number> {
    this.#isPaused = true
    const before = this.#history.findLast(({ atMs }) => atMs < beganAfterMs) as Moment
    const after = this.#firstAfter(completedMs)
    const mark = new Map([...before.settled].filter(([series]) => !this.#edgeSeries.has(series)))
    const restored = await restore()
    const recent = this.#firstAfter(Date.now() - HISTORY_MS).sent
    const consumers = this.#ofKind('resumable').map((consumer) => {
      const { plan } = consumer
      const from = new Map([...recent].map(([series, start]) => [series, Math.max(start, after.received.get(consumer)?.get(series) ?? 0)]))
      const ledger = new Ledger(`restored ${plan.name}`, plan.routes, { ...plan, from })
      return this.#startConsumer(plan, ledger, restored, { ...newConsumerState(), isSubscribed: true })
    })
    await this.#catchUp(consumers, mark)
    await Promise.all(consumers.map(({ client }) => client.stop()))
    // Compaction writes no log entry, so a point has what was replaced since its base. The restored node must compact that itself.
    const replayed = await this.#verifyStored(mark, restored, after, COMPACTION_MS)
    this.#isPaused = false
    return replayed
  }

  /** Stops producing, and accounts for every message. Returns the totals. */
  async finish(): Promise<string> {
    clearInterval(this.#ticker)
    await this.#until([], undefined, ({ outcomes }) => !outcomes.includes('pending'))
    const mark = new Map([...this.#mark()].filter(([series]) => !series.isVolatile))
    await this.#catchUp(this.#consumers, mark)
    const replayed = await this.#verifyStored(mark)
    const outcomes = this.#series.flatMap((series) => series.outcomes)
    const count = (outcome: Outcome): string => `${outcomes.filter((other) => other === outcome).length} ${outcome}`
    const sum = (key: 'deliveries' | 'redeliveries'): string =>
      `${this.#consumers.reduce((all, { ledger }) => all + ledger[key], 0)} ${key}`
    return `${count('acknowledged')}, ${count('aborted')}, ${count('unknown')}; ${sum('deliveries')}, ${sum('redeliveries')}, ${replayed} replayed`
  }

  /**
   * Replays the recent history and reads the compacted and retained messages, on the cluster or on `restored`, whose data is no
   * newer than `end`. Compaction may take another `compactionMs`. Returns the number of messages.
   */
  async #verifyStored(mark: Mark, restored?: Endpoint, end = this.#moment(), compactionMs = 0): Promise<number> {
    const recent = this.#firstAfter(Date.now() - HISTORY_MS).sent
    const compacted = this.#firstAfter(end.atMs - HISTORY_MS).sent
    const newest = new Map(this.#series.map((series) => [series, series.outcomes.length - 1]))
    const starts: Partial<Record<ConsumerPlan['kind'], Mark>> = {
      history: recent,
      compacted: new Map(),
      ...(restored === undefined && { retained: newest }),
    }
    const read = async (plans: readonly ConsumerPlan[]): Promise<readonly Consumer[]> => {
      const consumers = plans.flatMap((plan) => {
        const from = starts[plan.kind]
        if (from === undefined || (restored !== undefined && plan.namespace === 'edge')) return []
        return this.#startConsumer(plan, new Ledger(`${restored ? 'restored ' : ''}${plan.name}`, plan.routes, { ...plan, from }), restored)
      })
      await this.#catchUp(consumers, mark)
      await Promise.all(consumers.map(({ client }) => client.stop()))
      for (const { ledger } of consumers)
        assert.deepEqual(ledger.receivedAfter(end.sent), [], `${ledger.name} has messages that are newer than its data`)
      return consumers
    }
    const uncompacted = (some: readonly Consumer[]): readonly ConsumerPlan[] =>
      some.filter(({ ledger }) => ledger.replacedBefore(compacted) > 0).map(({ plan }) => plan)
    const consumers = await read(this.#plans)
    let pending = uncompacted(consumers)
    for (const endMs = performance.now() + compactionMs; pending.length > 0 && performance.now() < endMs; ) {
      await pause(2000)
      pending = uncompacted(await read(pending))
    }
    assert.ok(pending.length === 0, `not compacted${restored ? ' after the restore' : ''}: ${pending.map(({ name }) => name).join(', ')}`)
    return consumers.reduce((sum, { ledger }) => sum + ledger.deliveries, 0)
  }

  #catchUp(consumers: readonly Consumer[], mark: Mark): Promise<void> {
    return this.#until(consumers, ({ ledger }) => ledger.missing(mark))
  }

  async #until(
    consumers: readonly Consumer[],
    lacks: (consumer: Consumer) => readonly string[] = () => [],
    isAnswered: (series: Series) => boolean = () => true,
  ): Promise<void> {
    const outstanding = (): readonly string[] => [
      ...this.#series.filter((series) => !isAnswered(series)).map(({ name }) => `${name} gets no acknowledgement`),
      ...consumers.flatMap(lacks),
    ]
    for (const endMs = performance.now() + RECOVERY.timeoutMs; outstanding().length > 0 && performance.now() < endMs; ) await pause(500)
    const problems = [...outstanding(), ...consumers.flatMap(({ ledger }) => ledger.violations().slice(0, 10))]
    const errors = [...this.#producers, ...consumers.map(({ client }) => client)]
      .filter(({ name }) => problems.some((problem) => problem.startsWith(name)))
      .map(({ name, lastError }) => `last error of ${name}: ${lastError}`)
    assert.ok(problems.length === 0, [...problems, ...errors].join('\n'))
  }

  #mark(): Mark {
    return new Map(this.#series.map((series) => [series, series.outcomes.length]))
  }

  #moment(): Moment {
    const settledOf = ({ outcomes }: Series): number => (outcomes.includes('pending') ? outcomes.indexOf('pending') : outcomes.length)
    return {
      atMs: Date.now(),
      sent: this.#mark(),
      settled: new Map(this.#series.map((series) => [series, settledOf(series)])),
      received: new Map(this.#ofKind('resumable').map((consumer) => [consumer, consumer.ledger.ends()])),
    }
  }

  #firstAfter(timeMs: number): Moment {
    return this.#history.find(({ atMs }) => atMs > timeMs) ?? this.#moment()
  }

  #ofKind(kind: ConsumerPlan['kind']): readonly Consumer[] {
    return this.#consumers.filter(({ plan }) => plan.kind === kind)
  }

  #startConsumer(plan: ConsumerPlan, ledger: Ledger, restored?: Endpoint, state = newConsumerState()): Consumer {
    const target = { ...this.#targetOf(plan.namespace), ...(restored && { brokers: [restored] }) }
    const client = new Client(ledger.name, target, this.#random, (connection) => plan.consume(connection, ledger, state))
    this.#scope.after(() => void client.stop())
    client.start()
    return { plan, ledger, state, client }
  }

  #targetOf(namespace: Namespace): Target {
    const nodes = namespace === 'edge' ? [this.#deployment.edge] : this.#deployment.having('broker')
    const username = namespace === 'edge' || namespace === 'default' ? USER.username : qualifiedName(namespace, USER.username)
    return { ...USER, username, brokers: nodes.map(({ ports }) => ports) }
  }
}
