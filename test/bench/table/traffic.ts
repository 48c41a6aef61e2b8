// SPDX-License-Identifier: Apache-2.0
// Publishers and subscribers on a broker for some seconds, and what that cost the broker. Connecting and warming up are not counted.
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { processorUs } from '../../cluster/process-figures.ts'
import type { TestScope } from '../../cluster/server-process.ts'
import type { Contender } from './contenders.ts'
import { type Endpoint, gather, Peer, type Tally } from './peer.ts'
import { inScope } from './scope.ts'

export interface Traffic {
  /** 'pairs': each publisher has one subscriber. 'fan': each subscriber gets what all publishers send. */
  readonly shape: 'pairs' | 'fan'
  readonly publishers: number
  readonly subscribers: number
  readonly qos: 0 | 1 | 2
  /** Messages per second and publisher. Unlimited if absent. */
  readonly rate?: number
  /** Messages leave evenly spaced, as from independent devices, instead of in a burst per millisecond. */
  readonly isEvenlySpaced?: boolean
  readonly payloadBytes?: number
  readonly version?: 4 | 5
  /** The first level of the topics. */
  readonly root?: string
  /** No two messages have the same topic. */
  readonly isTopicNew?: boolean
  /** All clients have persistent sessions. */
  readonly isPersistent?: boolean
  /** In a cluster, publishers connect to all nodes instead of the first. */
  readonly isSpread?: boolean
  /** Without a rate: each publisher sends its next message when the previous one has reached the subscribers. */
  readonly isClosedLoop?: boolean
}

export interface TrafficCost {
  readonly processorUs: number
  /** The share of the time in which the load generator was busy. Near 1, it limits the result. */
  readonly generatorLoad: number
  /** Bytes of client and inter-node traffic, including TCP/IP headers. */
  readonly wireBytes: number
  readonly sent: number
  readonly received: number
  /** Messages that never arrived, including those of the warm-up. */
  readonly missing: number
  /** End-to-end latencies in ascending order. Only for fixed-rate traffic. */
  readonly timesMs: Float64Array
}

/** Messages of a publisher that the broker has not acknowledged, by QoS. Mosquitto closes a connection with more than 20 of QoS 2. */
const WINDOWS = { 1: 100, 2: 20 } as const
/** Messages of one write. */
const BURST = 256
/** The limit on undelivered messages per publisher. A higher one would make brokers drop messages. */
const IN_FLIGHT_MAX = 1024
/** Outstanding messages count as missing after this much silence. */
const SILENCE_MS = 2000
/** Messages that an overloaded broker has not delivered this long after a run count as missing. */
const DRAIN_MS_MAX = 5000

/** Measures the traffic for some seconds. `rate` replaces the traffic's own. */
export type TrafficRun = (seconds: number, rate?: number) => Promise<TrafficCost>

export const runTraffic = (contender: Contender, traffic: Traffic, seconds: number, warmUpSeconds = 1): Promise<TrafficCost> =>
  inScope(async (scope) => {
    const run = await connectClients(scope, contender, traffic)
    await run(warmUpSeconds)
    return await run(seconds)
  })

/** The clients stay connected until `scope` ends. */
export async function connectClients(scope: TestScope, contender: Contender, traffic: Traffic): Promise<TrafficRun> {
  const load = new Load(traffic)
  scope.after(() => load.close())
  await load.connect(contender)
  return async (seconds, rate = traffic.rate) => {
    const before = { us: spentUs(contender), bytes: loopbackBytes(), sent: load.sent, received: load.received }
    const loopBefore = performance.eventLoopUtilization()
    load.timesMs?.splice(0)
    await load.run(seconds, rate)
    return {
      generatorLoad: performance.eventLoopUtilization(loopBefore).utilization,
      processorUs: spentUs(contender) - before.us,
      wireBytes: loopbackBytes() - before.bytes,
      sent: load.sent - before.sent,
      received: load.received - before.received,
      missing: load.owed,
      timesMs: Float64Array.from(load.timesMs ?? []).sort(),
    }
  }
}

export const spentUs = ({ pids }: Pick<Contender, 'pids'>): number => pids.reduce((sum, pid) => sum + processorUs({ pid }), 0)

const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(4))

/** About 0.1 ms with the kernel's timer slack. Busy-polling instead would delay the kernel threads that an fsync waits for. */
function shortSleep(): Promise<void> {
  Atomics.wait(NEVER_NOTIFIED, 0, 0, 0.01)
  return nextTurn()
}

const loopbackBytes = (): number => Number(/^\s*lo:\s*(\d+)/m.exec(readFileSync('/proc/net/dev', 'utf8'))?.[1])

class Load implements Tally {
  sent = 0
  received = 0
  readonly timesMs: number[] | undefined
  readonly #traffic: Traffic
  /** Subscribers that get each message. */
  readonly #copies: number
  #publishers: readonly Peer[] = []
  #subscribers: readonly Peer[] = []
  #isFlooding = false
  #isFloodDue = false

  constructor(traffic: Traffic) {
    this.#traffic = traffic
    this.#copies = traffic.shape === 'fan' ? traffic.subscribers : 1
    this.timesMs = traffic.rate === undefined ? undefined : []
  }

  get owed(): number {
    return this.sent * this.#copies - this.received
  }

  async connect({ port, ports = [port], ca }: Contender): Promise<void> {
    const { shape, publishers, subscribers, qos, payloadBytes = 64, version = 4, root = 'bench', isTopicNew = false } = this.#traffic
    const { isPersistent, isSpread = false } = this.#traffic
    const endpointOf = (index: number, hops: number): Endpoint => ({
      port: ports[((isSpread ? index : 0) + hops) % ports.length] as number,
      ca,
      isPersistent,
    })
    const run = randomUUID().slice(0, 4)
    const topicOf = (index: number | '+'): string => `${root}/${run}/${index}`
    this.#subscribers = await gather(subscribers, async (index) => {
      const peer = await Peer.connect(endpointOf(index, 1), `s${run}-${index}`, version, this)
      await peer.subscribe([topicOf(shape === 'fan' ? '+' : index) + (isTopicNew ? '/+' : '')], qos)
      return peer
    })
    this.#publishers = await gather(publishers, (index) => Peer.connect(endpointOf(index, 0), `p${run}-${index}`, version, this))
    for (const [index, peer] of this.#publishers.entries()) peer.prepare({ topic: topicOf(index), qos, payloadBytes, isTopicNew })
  }

  /** Resolves when all sent messages have arrived or timed out. */
  async run(seconds: number, rate: number | undefined): Promise<void> {
    if (rate === undefined) {
      this.#isFlooding = true
      this.#flood()
      await sleep(seconds * 1000)
      this.#isFlooding = false
    } else await this.#pace(rate * this.#publishers.length, seconds)
    const deadlineMs = performance.now() + DRAIN_MS_MAX
    for (let silentMs = 0; this.owed > 0 && silentMs < SILENCE_MS && performance.now() < deadlineMs; ) {
      const { received } = this
      await sleep(1)
      silentMs = this.received === received ? silentMs + 1 : 0
    }
  }

  onProgress(): void {
    if (!this.#isFlooding || this.#isFloodDue) return
    this.#isFloodDue = true
    setImmediate(this.#flood)
  }

  close(): void {
    for (const peer of [...this.#publishers, ...this.#subscribers]) peer.close()
  }

  /** The publishers take turns, one message each. */
  async #pace(perSecond: number, seconds: number): Promise<void> {
    const beganMs = performance.now()
    for (let count = 0; count < perSecond * seconds; ) {
      await (this.#traffic.isEvenlySpaced === true ? shortSleep() : sleep(1))
      const due = Math.min(seconds, (performance.now() - beganMs) / 1000) * perSecond
      for (; count < due; count++) this.#publishers[count % this.#publishers.length]?.publish(1)
    }
  }

  readonly #flood = (): void => {
    this.#isFloodDue = false
    if (!this.#isFlooding) return
    const { qos, isClosedLoop = false } = this.#traffic
    const underWayMax = isClosedLoop ? 1 : IN_FLIGHT_MAX
    const arrivedOfEach = Math.floor(this.received / this.#copies / this.#publishers.length)
    for (const peer of this.#publishers) {
      const room = Math.min(underWayMax, qos === 0 ? BURST : WINDOWS[qos] - (peer.sent - peer.acknowledged))
      if (room > 0 && peer.sent + room - arrivedOfEach <= underWayMax) peer.publish(room)
    }
  }
}
