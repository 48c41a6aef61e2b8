// SPDX-License-Identifier: Apache-2.0
// A bridge running on this node: a sink run and a source run around one `MqttBridge`.
import { must } from '#base/assert'
import { expiryTime } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RetainedReader, RetainedValue } from '#contract/client/meta-client'
import { type LocalMessage, MQTT_BRIDGE } from '../bridge/bridge-type.ts'
import { type BridgeHost, MqttBridge } from '../bridge/mqtt-bridge.ts'
import type { BridgeSettings } from '../bridge/settings.ts'
import type { BridgeDefinition } from '../definition/definition.ts'
import type { SourceType } from '../source/source.ts'
import type { LastError } from './connector-status.ts'
import { isDurable, mayHold } from './log-reader.ts'
import type { Run, RunStats } from './run.ts'
import { type RunServices, SinkRun } from './sink-run.ts'
import { type SourceIdentity, SourceRun } from './source-run.ts'

const RETAINED_PAGE = 256

export interface RetainedStore {
  reader(filter: string): Promise<RetainedReader>
  /** Resolves once readers see the retained messages of a log's records before `position`. */
  upTo(log: LogId, position: Position): Promise<void>
}

export class BridgeRun implements Run, BridgeHost {
  readonly hashing: BridgeHost['hashing']
  readonly #definition: BridgeDefinition
  readonly #publisher: number
  readonly #services: RunServices
  readonly #retained: RetainedStore
  readonly #bridge: MqttBridge
  readonly #incoming: SourceRun
  readonly #outgoing: SinkRun
  #warning: LastError | undefined

  constructor(
    definition: BridgeDefinition,
    identity: SourceIdentity,
    offsets: Iterable<readonly [LogId, Position]>,
    services: RunServices,
    retained: RetainedStore,
  ) {
    const { publisher } = identity
    this.hashing = services.ports.hashing
    this.#definition = definition
    this.#publisher = publisher
    this.#services = services
    this.#retained = retained
    let opened: MqttBridge | undefined
    const open: SourceType['open'] = (settings, _, sourceServices) => {
      opened = new MqttBridge(settings as BridgeSettings, sourceServices, this)
      return opened
    }
    this.#incoming = new SourceRun({ ...definition, source: { ...MQTT_BRIDGE, open } }, identity, services)
    this.#bridge = must(opened, 'a source run opens its source')
    const sink = { ...MQTT_BRIDGE, open: () => this.#bridge.sink }
    this.#outgoing = new SinkRun({ ...definition, sink, accepts: (record) => record.publisher !== publisher }, offsets, services)
  }

  start(): void {
    this.#incoming.start()
    this.#outgoing.start()
  }

  wake(): void {
    this.#incoming.wake()
    this.#outgoing.wake()
  }

  replay(id: string | undefined): Promise<number> {
    return this.#outgoing.replay(id)
  }

  /** The sink stops first, because its writes need the source's connection. */
  async stop(): Promise<void> {
    const stopped = this.#outgoing.stop()
    this.#bridge.beginStop()
    await stopped
    await this.#incoming.stop()
  }

  offsets(): readonly (readonly [LogId, Position])[] {
    return this.#outgoing.offsets()
  }

  stats(): RunStats {
    const [incoming, outgoing] = [this.#incoming.stats(), this.#outgoing.stats()]
    const [newest] = [incoming.lastError, outgoing.lastError, this.#warning].sort((a, b) => (b?.atMs ?? 0) - (a?.atMs ?? 0))
    return {
      ...outgoing,
      trouble: incoming.trouble ?? outgoing.trouble,
      // The source knows why there is no connection.
      lastError: incoming.trouble === undefined ? newest : incoming.lastError,
      written: incoming.written + outgoing.written,
      deadLetters: incoming.deadLetters + outgoing.deadLetters,
      lost: incoming.lost + outgoing.lost,
      buffered: incoming.buffered + outgoing.buffered,
    }
  }

  // ---- BridgeHost

  connected(): void {
    this.#outgoing.wake()
  }

  warn(problem: string): void {
    const { name, redact } = this.#definition
    const message = redact(problem)
    if (message !== this.#warning?.message)
      this.#services.logger.log('warn', 'a bridge skips messages', { connector: name, reason: message })
    this.#warning = { message, atMs: this.#services.ports.clock.realtime() }
  }

  retained(): (withReceived: boolean) => AsyncIterable<readonly LocalMessage[]> {
    const offsets = new Map(this.offsets())
    return (withReceived) => this.#retainedBefore(offsets, withReceived)
  }

  async *#retainedBefore(offsets: ReadonlyMap<LogId, Position>, withReceived: boolean): AsyncIterable<readonly LocalMessage[]> {
    const { filters } = this.#definition
    const { ports, frame } = this.#services
    for (const [log, position] of offsets) await this.#retained.upTo(log, position)
    for (const [index, filter] of filters.entries()) {
      const earlier = filters.slice(0, index)
      const isWanted = (value: RetainedValue): boolean =>
        (withReceived || value.publisher !== this.#publisher) &&
        !this.#isAhead(value, offsets) &&
        !earlier.some((other) => matches(other, value.topic))
      const read = await this.#retained.reader(filter)
      for (let after: string | undefined, isLast = false; !isLast; ) {
        const page = await read(after, RETAINED_PAGE, expiryTime(ports.clock))
        yield page.values.filter(isWanted).map((value) => ({ ...value, retain: true, properties: frame.decode(value.headers) }))
        after = page.values.at(-1)?.topic
        isLast = page.isLast
      }
    }
  }

  /** Whether the sink reads the value's record from its log. A log without an offset is read from its start. */
  #isAhead({ log, position }: RetainedValue, offsets: ReadonlyMap<LogId, Position>): boolean {
    const description = this.#services.store.describe(log)
    const isRead = description !== undefined && isDurable(description) && mayHold(description, this.#definition.filters)
    return isRead && position >= (offsets.get(log) ?? 0)
  }
}
