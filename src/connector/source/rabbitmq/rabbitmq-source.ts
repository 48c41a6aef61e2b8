// SPDX-License-Identifier: Apache-2.0
// Drains a queue of a RabbitMQ server into a local queue, exchange or topic.
import { Sleeper } from '#base/async/sleep'
import type { LocalTarget, RemoteMessage, RemoteQueue } from '#contract/client/amqp-gateway'
import { payloadFor } from '../../sink/template-bytes.ts'
import { destinationFor, topicFor } from '../../sink/topic-name.ts'
import { type OpenIngress, type Source, type SourceEnd, type SourceServices, sourceType } from '../source.ts'
import { Drain, RETRY_MS } from './drain.ts'
import { localAddressOf, RABBITMQ_SETTINGS, remoteQueuesOf, type Settings } from './settings.ts'
import { TopicTarget } from './topic-target.ts'

const STUCK_ADVICE =
  'the remote queue would discard the message after more deliveries, so fix the cause or remove it, then pause and resume the connector'

class RabbitmqSource implements Source {
  readonly #settings: Settings
  readonly #services: SourceServices
  readonly #remotes: readonly RemoteQueue[]
  readonly #sleeper: Sleeper
  #target: LocalTarget | undefined
  #drain: Drain | undefined
  /** See `Drain.stuck`. The source stays disconnected until the target would take this message. */
  #stuck: RemoteMessage | undefined
  #attempts = 0
  #isClosed = false

  constructor(settings: Settings, services: SourceServices) {
    this.#settings = settings
    this.#services = services
    this.#remotes = remoteQueuesOf(settings, `robustmq connector ${services.name} of ${services.cluster}`)
    this.#sleeper = new Sleeper(services.clock)
  }

  async receive(open: OpenIngress): Promise<SourceEnd> {
    const { drain: drainServices, clock, reportTrouble, reportBacklog } = this.#services
    if (drainServices === undefined) return { kind: 'blocked', reason: 'this node runs without AMQP' }
    const services = { ...drainServices, reportTrouble, reportBacklog }
    const isTopic = this.#settings.topic !== undefined
    const remote = this.#remotes[this.#attempts++ % this.#remotes.length] as RemoteQueue
    this.#target ??= isTopic
      ? new TopicTarget(this.#services, services, open)
      : services.amqp.openTarget(localAddressOf(this.#settings, remote))
    const target = this.#target
    for (;;) {
      const obstacle = await target.check(this.#stuck)
      if (this.#isClosed) return { kind: 'retry', reason: 'the connector was stopped' }
      if (obstacle === undefined) break
      const isRefused = this.#stuck?.isCounted === true && obstacle.kind === 'blocked'
      services.reportTrouble(isRefused ? { ...obstacle, reason: `${obstacle.reason}; ${STUCK_ADVICE}` } : obstacle)
      await this.#sleeper.sleep(RETRY_MS)
    }
    let isLocal: boolean | undefined
    const store: LocalTarget['store'] = async (messages) => {
      isLocal ??= (await this.#services.connectionsOf('amqp', remote.connectionName)).length > 0
      return await target.store(messages, isLocal ? remote : undefined)
    }
    // An ingress counts what it publishes.
    const drain = isTopic ? new Drain(clock, target, { ...services, reportStored: () => {} }) : new Drain(clock, { store }, services)
    this.#drain = drain
    const end = await drain.run(services.amqp.consume(remote, drain))
    this.#stuck = drain.stuck
    return end
  }

  close(): void {
    this.#isClosed = true
    this.#sleeper.wake()
    this.#drain?.stop()
  }
}

export const RABBITMQ_SOURCE = sourceType({
  type: 'rabbitmq-source',
  summary: 'Drains a RabbitMQ queue into a queue, an exchange or topics here.',
  schema: RABBITMQ_SETTINGS,
  secrets: ['password', 'client_key'],
  hasNoFilter: true,
  open: (settings, _filters, services) => new RabbitmqSource(settings, services),
  destinationOf: ({ topic }, message) => (topic === undefined ? '#' : destinationFor(topic, message)),
  publishedAs: ({ topic, payload }, message) => ({
    topic: topic === undefined ? message.topic : topicFor(topic, message),
    payload: payloadFor(payload, message),
    qos: 1,
    retain: false,
    properties: message.properties,
  }),
})
