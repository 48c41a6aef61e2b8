// SPDX-License-Identifier: Apache-2.0
// Accepts the connections of Kafka clients.
import type { Component } from '#base/component'
import type { Listener } from '#base/port/network'
import { type LiveBrokers, servesKafka } from '../cluster/live-brokers.ts'
import type { KafkaContext } from '../context.ts'
import type { Service } from '../service.ts'
import { KafkaConnection } from './connection.ts'

export class KafkaListener implements Component {
  readonly name = 'kafka'
  readonly #context: KafkaContext
  readonly #services: ReadonlyMap<number, Service>
  readonly #connections = new Set<{ destroy(): void }>()
  #listener: Listener | undefined

  readonly #brokers: LiveBrokers

  constructor(context: KafkaContext, brokers: LiveBrokers, services: readonly Service[]) {
    this.#brokers = brokers
    this.#context = context
    this.#services = new Map(services.map((service) => [service.api.key, service]))
  }

  addresses(): readonly string[] {
    return this.#listener === undefined ? [] : [`kafka ${this.#listener.address}`]
  }

  async start(): Promise<void> {
    const { ports, shared, config } = this.#context
    const { port, bind, requestBytesMax } = config().kafka
    if (port === 0 || !servesKafka(this.#context)) return
    const yes = (): boolean => true
    const rights = { sees: yes, mayRead: yes, mayWrite: yes, mayManage: yes, seesGroup: yes, mayUseGroup: yes }
    const context = { services: this.#services, refusals: shared.refusals, requestBytesMax, rights, crash: ports.crash }
    this.#listener = (ports.network.servedHere ?? ports.network).listener({ transport: 'tcp', host: bind, port })
    await this.#listener.start((channel) => {
      const connection = new KafkaConnection(context, channel)
      this.#connections.add(channel)
      connection.whenClosed(() => this.#connections.delete(channel))
      return connection
    })
    await this.#brokers.announce(true)
  }

  async stop(): Promise<void> {
    await this.#brokers.announce(false)
    await this.#listener?.stop()
    for (const channel of this.#connections) channel.destroy()
  }
}
