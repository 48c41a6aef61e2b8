// SPDX-License-Identifier: Apache-2.0
// Accepts the connections of Kafka clients, has them reviewed when users change, and ends them when the node stops or loses its quorum.
import { hostOf } from '#base/address'
import type { Component } from '#base/component'
import { kafkaListenersOf, type ListenerSettings } from '#base/config/listener'
import { LoopShare } from '#base/pace/loop-share'
import { inTurns } from '#base/pace/turns'
import type { Channel } from '#base/port/network'
import { Acceptor, ListenerSet } from '#broker'
import { type LiveBrokers, servesKafka } from '../cluster/live-brokers.ts'
import type { KafkaContext } from '../context.ts'
import { describeAcls } from '../security/describe-acls.ts'
import type { Service } from '../service.ts'
import { type ConnectionGround, KafkaConnection } from './connection.ts'
import { createConnectionMetrics } from './connection-metrics.ts'
import { Dispatcher } from './dispatcher.ts'
import { FrameMemory } from './frame-memory.ts'
import { MemoryRoom } from './memory-room.ts'

/** For the requests of all connections, and as much for their responses; less on a node that has little memory. */
const ROOM_BYTES = 256 * 1024 * 1024
const ROOM_SHARE_MAX = 1 / 8
/** For the requests that are under way when the node stops. */
const STOP_MS_MAX = 2_000

/** There once the listeners are being opened. */
interface Open {
  readonly listeners: ListenerSet
  readonly acceptor: Acceptor
  readonly ground: ConnectionGround
}

export interface OpenConnection {
  /** Counts up from the start of the node. */
  readonly number: number
  /** Host and port. */
  readonly remote: string
  readonly listener: string
  /** Time of day. */
  readonly acceptedAtMs: number
}

export class KafkaListener implements Component {
  readonly name = 'kafka'
  readonly #context: KafkaContext
  readonly #brokers: LiveBrokers
  readonly #services: readonly Service[]
  readonly #connections = new Map<KafkaConnection, OpenConnection>()
  #acceptedCount = 0
  #open: Open | undefined
  #onAllClosed: (() => void) | undefined

  constructor(context: KafkaContext, brokers: LiveBrokers, services: readonly Service[]) {
    this.#context = context
    this.#brokers = brokers
    this.#services = services
  }

  addresses(): readonly string[] {
    return this.#open?.listeners.addresses ?? []
  }

  /** In the order of their numbers. */
  get connections(): ReadonlyMap<KafkaConnection, OpenConnection> {
    return this.#connections
  }

  async start(): Promise<void> {
    if (!servesKafka(this.#context)) return
    const { ports, shared, config, standing } = this.#context
    const network = ports.network.servedHere ?? ports.network
    const settings = kafkaListenersOf(config())
    const listeners = new ListenerSet({ ...ports, network }, settings, 0, () => false)
    const ground = this.#groundOf(new Map(settings.map((listener) => [listener.name, () => acceptor.connectionsOf(listener)])))
    const acceptor: Acceptor = new Acceptor(
      listeners,
      network.channelsMax,
      (channel, listener) => this.#accept(ground, acceptor, channel, listener),
      (channel, { sentence }) => {
        ground.metrics.refused.add(1)
        shared.refusals.refused({ clientId: undefined, address: hostOf(channel.remote) }, sentence, { listener: 'kafka' })
      },
      () => config().mqtt,
      ports.clock,
    )
    this.#open = { listeners, acceptor, ground }
    shared.security.follow(() => void inTurns(ports.clock, [...this.#connections.keys()], (connection) => connection.review()))
    standing?.follow({ fenced: () => undefined, cutOff: () => this.#closeIfIsolated([...this.#connections.keys()]) })
    await acceptor.start()
    await this.#brokers.announce(true)
  }

  async reload(): Promise<void> {
    await this.#open?.listeners.refresh()
  }

  async stop(): Promise<void> {
    if (this.#open === undefined) return
    const { acceptor, ground } = this.#open
    const { clock } = ground
    // First, so that clients which lose this node are not sent back to it.
    await this.#brokers.announce(false)
    await acceptor.stop()
    await inTurns(clock, [...this.#connections.keys()], (connection) => connection.shutDown())
    if (this.#connections.size > 0) {
      const allClosed = new Promise<void>((resolve) => {
        this.#onAllClosed = resolve
      })
      const patience = clock.after(STOP_MS_MAX, () => {
        for (const connection of [...this.#connections.keys()]) connection.destroy()
      })
      await allClosed
      patience.cancel()
    }
    ground.requestRoom.stop()
    ground.responseRoom.stop()
  }

  #groundOf(connections: ReadonlyMap<string, () => number>): ConnectionGround {
    const { ports, shared, config } = this.#context
    const { clock, crash } = ports
    const { security, refusals, deadlines, memoryAlarm } = shared
    const { requestBytesMax } = config().kafka
    const roomBytes = Math.min(ROOM_BYTES, memoryAlarm.budgetBytes * ROOM_SHARE_MAX)
    // The largest request has to fit beside the small ones that are always there.
    const requestRoom = new MemoryRoom(clock, Math.max(roomBytes, 1.5 * requestBytesMax))
    const responseRoom = new MemoryRoom(clock, roomBytes)
    const gauges = { connections, requestBytes: () => requestRoom.bytes, responseBytes: () => responseRoom.bytes }
    return {
      clock,
      crash,
      security,
      refusals,
      deadlines,
      requestBytesMax,
      requestRoom,
      responseRoom,
      frameMemory: new FrameMemory(),
      share: new LoopShare(clock),
      dispatcher: new Dispatcher(ports, [...this.#services, describeAcls(clock, () => security.rules)]),
      metrics: createConnectionMetrics(ports.metrics, gauges),
      takesSecretsWithoutTls: () => config().kafka.plainWithoutTls,
    }
  }

  #accept(ground: ConnectionGround, acceptor: Acceptor, channel: Channel, listener: ListenerSettings): KafkaConnection {
    const connection = new KafkaConnection(ground, channel, () => {
      acceptor.released(channel, listener)
      this.#connections.delete(connection)
      if (this.#connections.size === 0) this.#onAllClosed?.()
    })
    const acceptedAtMs = ground.clock.realtime()
    this.#connections.set(connection, { number: ++this.#acceptedCount, remote: channel.remote, listener: listener.name, acceptedAtMs })
    ground.clock.endOfJob(() => this.#closeIfIsolated([connection]))
    return connection
  }

  /** Kafka has no reason code for this: a client that loses its connection refreshes its metadata at another broker. */
  #closeIfIsolated(connections: readonly KafkaConnection[]): void {
    const { ports, standing } = this.#context
    if (standing?.isIsolated === true) void inTurns(ports.clock, connections, (connection) => connection.destroy())
  }
}
