// SPDX-License-Identifier: Apache-2.0
// One connection of a bridge: subscribes, filters what arrives, and publishes within the remote broker's limits.
import type { IConnackPacket, IPublishPacket, Packet } from 'mqtt-packet'
import { Sleeper } from '#base/async/sleep'
import type { Hashing } from '#base/port/hashing'
import { type ConnectionOwner, type ConnectOptions, RemoteConnection } from '../source/mqtt/remote-connection.ts'
import type { ReceivedMessage } from '../source/received-message.ts'
import type { OpenIngress, SourceEnd, SourceServices } from '../source/source.ts'
import { CrossedRetained } from './crossed-retained.ts'
import type { Echoes } from './echoes.ts'
import { type Outbox, type OutgoingMessage, WINDOW_MAX } from './outbox.ts'
import type { BridgeSettings } from './settings.ts'
import { Subscriptions } from './subscriptions.ts'
import type { Qos } from './topic-routes.ts'

/** MQTT 3 announces no limit. Mosquitto drops the QoS 2 messages beyond its default of 20. */
const VERSION_3_WINDOW = 20
/** Bounds the wait for retained messages, which a stream of new ones would prolong. */
const RETAINED_ROUNDS_MAX = 50
const POLL_MS = 20

export interface LinkDeps {
  readonly settings: BridgeSettings
  readonly services: SourceServices
  readonly hashing: Pick<Hashing, 'hash'>
  readonly outbox: Outbox
  readonly echoes: Echoes
}

export class BridgeLink implements ConnectionOwner {
  readonly connection: RemoteConnection
  readonly #options: ConnectOptions
  readonly #deps: LinkDeps
  readonly #changes: Sleeper
  #connack: IConnackPacket | undefined
  #subscriptions: Subscriptions | undefined
  /** Until the backlog from before this connection is sent. */
  #crossed: CrossedRetained | undefined = new CrossedRetained()
  #pings = 0
  #retainedCount = 0

  constructor(options: ConnectOptions, deps: LinkDeps) {
    this.#options = options
    this.#deps = deps
    this.#changes = new Sleeper(deps.services.clock)
    this.connection = new RemoteConnection(options, this, deps.services)
  }

  get wasAccepted(): boolean {
    return this.#connack !== undefined
  }

  /** Always false in MQTT 3.1, which does not tell. */
  get isSessionPresent(): boolean {
    return this.#connack?.sessionPresent === true
  }

  get refusedFilters(): readonly string[] {
    return [...(this.#subscriptions?.refused ?? [])]
  }

  /** Resolves when the connection has ended. */
  async run(open: OpenIngress): Promise<SourceEnd> {
    try {
      return await this.connection.receive(open)
    } finally {
      this.connection.close()
      this.#changes.wake()
      this.#deps.outbox.wake()
    }
  }

  /** Resolves when the remote broker has answered every subscription, or with false if the connection ends first. */
  async subscribed(): Promise<boolean> {
    if (!(await this.#until(() => this.#subscriptions?.isComplete === true))) return false
    const { settings, services } = this.#deps
    if (settings.unsubscribe && this.#mayHaveSession)
      this.#subscriptions?.removeOthers([...settings.topics.allRemoteFilters, ...services.filtersBefore])
    this.connection.established()
    return true
  }

  /** Waits until the subscriptions' retained messages are stored. MQTT does not mark their end, so a round trip without any counts as it. */
  async retainedReceived(): Promise<void> {
    for (let round = 0, seen = 0; round === 0 || (round < RETAINED_ROUNDS_MAX && seen < this.#retainedCount); round++) {
      seen = this.#retainedCount
      const pings = this.#pings
      this.connection.send({ cmd: 'pingreq' })
      await this.#until(() => this.#pings > pings)
      const { received } = this.connection.counts
      await this.#until(() => this.connection.counts.settled >= received, POLL_MS)
    }
  }

  /**
   * Once the backlog is sent, the remote broker has the newest retained messages, so those that crossed are fetched again. A deletion
   * cannot be fetched, and is repeated by `remove`.
   */
  async reconcileRetained(isBacklogSent: () => boolean, remove: (remoteTopic: string) => void): Promise<void> {
    const { localFilters, remoteFilters } = this.#deps.settings.topics
    const mayCross = localFilters.length > 0 && remoteFilters.length > 0 && !isBacklogSent()
    if (mayCross && (await this.#until(isBacklogSent, POLL_MS))) {
      await this.retainedReceived()
      const crossed = this.connection.isOpen ? (this.#crossed?.list() ?? []) : []
      for (const { topic, isDeleted } of crossed) if (isDeleted) remove(topic)
      this.#subscriptions?.repeat(crossed.map(({ topic }) => topic))
    }
    this.#crossed = undefined
  }

  /** See `Outbox.publish`. */
  async publish(messages: readonly OutgoingMessage[]): ReturnType<Outbox['publish']> {
    const { maximumQoS = 2, retainAvailable = true } = this.#connack?.properties ?? {}
    const limited = messages.map(({ id, packet }) => ({
      id,
      packet: { ...packet, qos: Math.min(packet.qos, maximumQoS) as Qos, retain: packet.retain && retainAvailable },
    }))
    const refusals = await this.#deps.outbox.publish(limited)
    for (const [at, { id, packet }] of limited.entries())
      if (packet.retain && id !== undefined && refusals?.[at] === undefined) this.#crossed?.onSent(packet)
    return refusals
  }

  /** Like `publish`, for messages that are not written again if the connection ends. */
  publishNow(packets: readonly OutgoingMessage['packet'][]): ReturnType<Outbox['publish']> {
    return this.publish(packets.map((packet) => ({ id: undefined, packet })))
  }

  // ---- ConnectionOwner

  connected(connack: IConnackPacket): void {
    const { settings, outbox, echoes, hashing } = this.#deps
    const { protocolLevel, hasBridgeBit } = this.#options
    const { receiveMaximum = WINDOW_MAX, maximumPacketSize, subscriptionIdentifiersAvailable = true } = connack.properties ?? {}
    const isVersion5 = protocolLevel === 5
    const hasIdentifiers = isVersion5 && subscriptionIdentifiersAvailable
    const subscriptions = new Subscriptions(settings.topics, this.connection, hashing, { isVersion5, hasIdentifiers })
    this.#connack = connack
    this.#subscriptions = subscriptions
    const isNewOutbox = !outbox.wasAttached
    outbox.attach({
      connection: this.connection,
      window: isVersion5 ? Math.min(receiveMaximum, WINDOW_MAX) : VERSION_3_WINDOW,
      packetBytesMax: Math.min(maximumPacketSize ?? Number.POSITIVE_INFINITY, settings.max_packet_size ?? Number.POSITIVE_INFINITY),
      sent: ({ topic, payload }) => {
        if (!isVersion5 && !hasBridgeBit && subscriptions.match(topic) !== undefined) echoes.expect(topic, payload as Buffer)
      },
    })
    if (isNewOutbox && this.#mayHaveSession && settings.topics.outgoing.routes.some(({ qos }) => qos === 2)) outbox.releaseAll()
    subscriptions.subscribe()
    this.#changes.wake()
  }

  answered(packet: Packet): void {
    if (packet.cmd === 'suback') this.#subscriptions?.acknowledged(packet)
    else if (packet.cmd === 'pingresp') this.#pings++
    else this.#deps.outbox.answered(packet)
    this.#changes.wake()
  }

  admit({ topic, qos, retain }: ReceivedMessage, packet: IPublishPacket): Qos | undefined {
    const { settings, echoes } = this.#deps
    if (retain) this.#retainedCount++
    if (this.#subscriptions?.isExtraCopy(packet) === true || echoes.take(packet)) return undefined
    if (retain) this.#crossed?.onReceived(topic)
    return settings.topics.incoming.qosOf(topic, qos)
  }

  drained(): void {
    this.#deps.outbox.drained()
  }

  get #mayHaveSession(): boolean {
    return this.isSessionPresent || (this.#options.protocolLevel === 3 && !this.#options.isClean)
  }

  /** False if the connection ends first. Packets end a wait early, so only other conditions need a short interval. */
  async #until(condition: () => boolean, intervalMs = this.#options.keepAliveSeconds * 1000): Promise<boolean> {
    while (this.connection.isOpen && !condition()) await this.#changes.sleep(intervalMs)
    return this.connection.isOpen
  }
}
