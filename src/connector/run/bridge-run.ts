// SPDX-License-Identifier: Apache-2.0
// A bridge running on this node: a sink run and a source run around one `MqttBridge`.
import { must } from '#base/assert'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MessagePlace, ReaderState } from '#contract/client/message-readers'
import { type LocalMessage, MQTT_BRIDGE } from '../bridge/bridge-type.ts'
import { type BridgeHost, MqttBridge } from '../bridge/mqtt-bridge.ts'
import type { BridgeSettings } from '../bridge/settings.ts'
import type { BridgeDefinition } from '../definition/definition.ts'
import type { SourceType } from '../source/source.ts'
import type { LastError } from './connector-status.ts'
import { totalInputs } from './input-counts.ts'
import { mayHold } from './log-reader.ts'
import { retainedBefore } from './retained-before.ts'
import type { Run, RunStats } from './run.ts'
import { type RunServices, SinkRun } from './sink-run.ts'
import { type SourceIdentity, SourceRun } from './source-run.ts'

export class BridgeRun implements Run, BridgeHost {
  readonly hashing: BridgeHost['hashing']
  readonly #definition: BridgeDefinition
  readonly #publisher: number
  readonly #services: RunServices
  readonly #bridge: MqttBridge
  readonly #incoming: SourceRun
  readonly #outgoing: SinkRun
  #warning: LastError | undefined

  constructor(
    definition: BridgeDefinition,
    identity: SourceIdentity,
    offsets: Iterable<readonly [LogId, Position]>,
    services: RunServices,
  ) {
    const { publisher } = identity
    this.hashing = services.ports.hashing
    this.#definition = definition
    this.#publisher = publisher
    this.#services = services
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
      lostAtMs: incoming.lostAtMs,
      buffered: incoming.buffered + outgoing.buffered,
    }
  }

  finishedCount(): number {
    return totalInputs(this.#outgoing.accounts().inputs)
  }

  stateOf(place: MessagePlace): ReaderState | undefined {
    return this.#outgoing.stateOf(place)
  }

  // ---- BridgeHost

  connected(): void {
    this.#outgoing.wake()
  }

  watchBacklog(): () => boolean {
    const { store } = this.#services
    const logs = store.logs().filter((log) => mayHold(log, this.#definition.filters))
    const ends = new Map(logs.map(({ id }) => [id, store.extent(id).end]))
    return () => this.offsets().every(([log, next]) => next >= (ends.get(log) ?? 0))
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
    const { ports, store, retained, frame } = this.#services
    for await (const values of retainedBefore({ clock: ports.clock, store, retained }, this.#definition.filters, offsets))
      yield values
        .filter(({ publisher }) => withReceived || publisher !== this.#publisher)
        .map((value) => ({ ...value, retain: true, properties: frame.decode(value.headers) }))
  }
}
