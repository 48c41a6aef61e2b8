// SPDX-License-Identifier: Apache-2.0
// A bridge to another MQTT broker: a source that keeps one connection open, and a sink that publishes on it (D-1970).
import { Sleeper } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import { lifetimeBase } from '#base/port/clock'
import type { Hashing } from '#base/port/hashing'
import { encodeEach, RecordError, SKIP } from '../sink/record-error.ts'
import type { Sink, SinkRecord, WriteOutcome } from '../sink/sink.ts'
import { type ConnectOptions, clientIdOf } from '../source/mqtt/remote-connection.ts'
import { ReceivedMessage } from '../source/received-message.ts'
import type { Ingress, OpenIngress, Source, SourceEnd, SourceServices } from '../source/source.ts'
import { BridgeLink } from './bridge-link.ts'
import { type LocalMessage, outgoingOf, StateMessage } from './bridge-type.ts'
import { Echoes } from './echoes.ts'
import { Outbox, type OutgoingMessage } from './outbox.ts'
import type { BridgeSettings } from './settings.ts'

const PROTOCOL_LEVELS = { '5': 5, '3.1.1': 4, '3.1': 3 } as const
/** How long a write waits for a connection. */
const CONNECTION_MS_MAX = 30_000
/** After this many connections in a row have ended while retained messages were sent, one of those is presumed to be the cause. */
const RETAINED_ATTEMPTS_MAX = 3
const [DOWN, UP] = [Buffer.from('0'), Buffer.from('1')]

/** What a bridge needs from the connector runtime beyond the services of a source. */
export interface BridgeHost {
  readonly hashing: Pick<Hashing, 'hash'>
  /**
   * Pages of the outgoing retained messages that the sink, from its current offsets, will not be given. `withReceived` includes those
   * that this bridge has stored.
   */
  retained(): (withReceived: boolean) => AsyncIterable<readonly LocalMessage[]>
  /** Returns a test of whether the sink has finished all that is stored now. */
  watchBacklog(): () => boolean
  /** Writes can succeed now. */
  connected(): void
  /** Reports a problem that does not stop the bridge. */
  warn(problem: string): void
}

export class MqttBridge implements Source {
  readonly #settings: BridgeSettings
  readonly #services: SourceServices
  readonly #host: BridgeHost
  readonly #urls: readonly string[]
  readonly #stateTopic: string
  readonly #echoes: Echoes
  readonly #writeWaits: Sleeper
  #outbox: Outbox
  #link: BridgeLink | undefined
  /** The link that writes use, once it has subscribed and sent the retained messages. */
  #ready: BridgeLink | undefined
  #lastEnd = 'the remote broker is not connected yet'
  /** The server of the current MQTT session. */
  #sessionUrl: string | undefined
  #protocol: Pick<ConnectOptions, 'protocolLevel' | 'hasBridgeBit'>
  #nextUrl = 0
  #hasSentRetained = false
  #retainedAttempts = 0
  #ownIngress: Ingress | undefined
  #state: Buffer | undefined
  #isStopping = false

  readonly sink: Sink = { write: (records) => this.#write(records), close: async () => {} }

  constructor(settings: BridgeSettings, services: SourceServices, host: BridgeHost) {
    this.#settings = settings
    this.#services = services
    this.#host = host
    this.#urls = [settings.url, ...settings.fallback_urls]
    this.#stateTopic = settings.state_topic ?? `$SYS/broker/connection/${clientIdOf(settings.client_id, services)}/state`
    this.#echoes = new Echoes(services.clock, host.hashing)
    this.#writeWaits = new Sleeper(services.clock)
    this.#outbox = new Outbox(services.clock)
    this.#protocol = this.#protocolOf(settings.version)
  }

  async receive(open: OpenIngress): Promise<SourceEnd> {
    this.#ownIngress ??= open({ settled: () => {} })
    this.#publishState(DOWN)
    const options = { ...this.#connectOptions(), checkServer: await this.#loopCheck() }
    if (this.#isStopping) return { kind: 'retry', reason: 'the connector was stopped' }
    const outbox = options.isOtherServer === true ? new Outbox(this.#services.clock) : this.#outbox
    const deps = { settings: this.#settings, services: this.#services, hashing: this.#host.hashing, outbox, echoes: this.#echoes }
    const link = new BridgeLink(options, deps)
    this.#link = link
    const [end, wasSubscribed] = await Promise.all([link.run(open), this.#prepare(link, options)])
    this.#ready = undefined
    this.#lastEnd = end.reason
    this.#publishState(DOWN)
    if (link.wasAccepted) {
      this.#outbox = outbox
      this.#sessionUrl = options.url
    }
    if (link.connection.isVersionRefused && (options.protocolLevel === 5 || options.hasBridgeBit)) {
      this.#protocol = options.protocolLevel === 5 ? this.#protocolOf('3.1.1') : { ...this.#protocol, hasBridgeBit: false }
      return this.#isStopping ? end : await this.receive(open)
    }
    this.#nextUrl = wasSubscribed ? 0 : (this.#nextUrl + 1) % this.#urls.length
    // The remaining addresses are tried without a pause.
    return this.#nextUrl === 0 || this.#isStopping ? end : await this.receive(open)
  }

  /** Fails the writes that wait for a connection. Those in flight can still finish. */
  beginStop(): void {
    this.#isStopping = true
    this.#writeWaits.wake()
  }

  close(): void {
    this.beginStop()
    this.#link?.connection.close()
  }

  /** Call before connecting. Another broker's bridge may use the same client id here, so only a new connection counts (D-2782). */
  async #loopCheck(): Promise<() => Promise<string | undefined>> {
    const { client_id: clientId, topics } = this.#settings
    const find = (): Promise<readonly string[]> => this.#services.connectionsOf('mqtt', clientIdOf(clientId, this.#services))
    const earlier = clientId === undefined ? [] : await find()
    return async () => {
      const isLocal = (await find()).some((id) => !earlier.includes(id))
      return isLocal && (topics.outgoing.hasCycle() || topics.incoming.hasCycle())
        ? 'url leads to this cluster, so messages would loop'
        : undefined
    }
  }

  #protocolOf(version: BridgeSettings['version']): Pick<ConnectOptions, 'protocolLevel' | 'hasBridgeBit'> {
    return { protocolLevel: PROTOCOL_LEVELS[version], hasBridgeBit: version !== '5' && this.#settings.bridge_bit }
  }

  #connectOptions(): ConnectOptions {
    const { clean_session: isClean, keep_alive: keepAliveMs, state, retain } = this.#settings
    const url = this.#urls[this.#nextUrl] as string
    return {
      ...this.#settings,
      ...this.#protocol,
      url,
      isClean,
      keepAliveSeconds: Math.floor(keepAliveMs / 1000),
      isOtherServer: url !== (this.#sessionUrl ?? url),
      ...(state === 'both' && { will: { topic: this.#stateTopic, payload: DOWN, qos: 1, retain } }),
    }
  }

  /** Makes the link ready for writes. Resolves with whether it got as far as subscribing. */
  async #prepare(link: BridgeLink, { isOtherServer }: ConnectOptions): Promise<boolean> {
    // Taken before subscribing, so that the remote broker's retained messages lie beyond the offsets and are not sent back.
    const retained = this.#host.retained()
    if (!(await link.subscribed())) return false
    const { state, retain } = this.#settings
    const { refusedFilters, isSessionPresent, connection } = link
    if (refusedFilters.length > 0) this.#host.warn(`the remote broker refuses the subscription to ${refusedFilters.join(', ')}`)
    this.#publishState(UP)
    if (state === 'both') await link.publishNow([{ topic: this.#stateTopic, payload: UP, qos: 1, retain }])
    if (!isSessionPresent || isOtherServer === true) this.#hasSentRetained = false
    if (!this.#hasSentRetained) await this.#sendRetained(link, retained(!isSessionPresent))
    if (!connection.isOpen) return true
    this.#ready = link
    this.#writeWaits.wake()
    this.#host.connected()
    await link.reconcileRetained(this.#host.watchBacklog(), (topic) => this.#storeRetained(ReceivedMessage, topic, Buffer.alloc(0)))
    return true
  }

  async #sendRetained(link: BridgeLink, pages: AsyncIterable<readonly LocalMessage[]>): Promise<void> {
    const { connection } = link
    const { localFilters, remoteFilters } = this.#settings.topics
    if (localFilters.length === 0 || !connection.isOpen) return
    if (remoteFilters.length > 0) await link.retainedReceived()
    if (this.#retainedAttempts >= RETAINED_ATTEMPTS_MAX) {
      this.#retainedAttempts = 0
      this.#host.warn('older retained messages are not forwarded, because the remote broker disconnects when it gets them')
      return
    }
    try {
      for await (const page of pages) {
        const refusals = await link.publishNow(page.flatMap((message) => this.#retainedPacket(message) ?? []))
        if (refusals === undefined) {
          this.#retainedAttempts++
          return
        }
        const refusal = refusals.find((reason) => reason !== undefined)
        if (refusal !== undefined) this.#host.warn(`a retained message is not forwarded: ${refusal}`)
      }
      this.#retainedAttempts = 0
      this.#hasSentRetained = true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      connection.finish('retry', `the retained messages cannot be read: ${error.message}`)
    }
  }

  #retainedPacket(message: LocalMessage): OutgoingMessage['packet'] | undefined {
    try {
      return outgoingOf(this.#settings, message, lifetimeBase(this.#services.clock, message.expiryMs))?.packet
    } catch (error) {
      if (!(error instanceof RecordError)) throw error
      this.#host.warn(`a retained message is not forwarded: ${error.message}`)
      return undefined
    }
  }

  async #write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    if (this.#ready?.connection.isOpen !== true && !this.#isStopping) await this.#writeWaits.sleep(CONNECTION_MS_MAX)
    const link = this.#ready
    if (link?.connection.isOpen !== true) return { kind: 'retry', reason: this.#lastEnd }
    const { clock } = this.#services
    const { encoded, refused } = encodeEach(
      records,
      (record) => outgoingOf(this.#settings, record, lifetimeBase(clock, record.expiryMs)) ?? SKIP,
    )
    const messages = encoded.map(({ index, value }) => ({ index, ...value }))
    const refusals = await link.publish(messages)
    // An MQTT 3 broker can reject a message only by disconnecting.
    if (refusals === undefined) return { kind: 'suspect', reason: 'the connection ended before the remote broker acknowledged the message' }
    for (const [at, { index }] of messages.entries()) {
      const reason = refusals[at]
      // Marked unsent, so that a run of denied messages does not block the bridge's other topics.
      if (reason !== undefined) refused.push({ index, reason, isUnsent: true })
    }
    return { kind: 'done', refused }
  }

  #publishState(state: Buffer): void {
    if (this.#settings.state === 'off' || state === this.#state) return
    this.#state = state
    this.#storeRetained(StateMessage, this.#stateTopic, state)
  }

  #storeRetained(Message: typeof ReceivedMessage, topic: string, payload: Buffer): void {
    const flags = { timeMs: this.#services.clock.realtime(), qos: 1, retain: true, expirySeconds: undefined } as const
    this.#ownIngress?.take(new Message(topic, payload, {}, flags), -1, 0)
  }
}
