// SPDX-License-Identifier: Apache-2.0
// Subscribes to a remote MQTT broker and publishes locally. Together with an 'mqtt' sink it forms a bidirectional bridge.
import type { MessageProperties } from '#contract/client/message-client'
import { markEntering } from '../../sink/loop-detection.ts'
import { payloadFor } from '../../sink/template-bytes.ts'
import { destinationFor, topicFor } from '../../sink/topic-name.ts'
import { type OpenIngress, type Source, type SourceEnd, type SourceServices, sourceType } from '../source.ts'
import { MQTT_SETTINGS, type Settings } from './settings.ts'
import { Subscription } from './subscription.ts'

class MqttSource implements Source {
  readonly #settings: Settings
  readonly #filters: readonly string[]
  readonly #services: SourceServices
  #subscription: Subscription | undefined
  /** The remote session has exactly the current subscriptions. */
  #isSubscribed = false
  /** Cleared when the server rejects the bridge bit in the protocol version. */
  #isBridge = true

  constructor(settings: Settings, filters: readonly string[], services: SourceServices) {
    this.#settings = settings
    this.#filters = filters
    this.#services = services
  }

  async receive(open: OpenIngress): Promise<SourceEnd> {
    const subscription = new Subscription(this.#settings, this.#filters, this.#services, this.#isBridge, this.#isSubscribed)
    this.#subscription = subscription
    const end = await subscription.receive(open)
    this.#isSubscribed = subscription.isSubscribed
    if (this.#isBridge && subscription.isVersionRefused) this.#isBridge = false
    return end
  }

  close(): void {
    this.#subscription?.close()
  }
}

export const MQTT_SOURCE = sourceType({
  type: 'mqtt-source',
  summary: 'Subscribes at another MQTT broker and publishes here (bridge).',
  schema: MQTT_SETTINGS,
  secrets: ['password', 'client_key'],
  open: (settings, filters, services) => new MqttSource(settings, filters, services),
  destinationOf: ({ topic, strip_prefix: stripPrefix }, message) => destinationFor(topic, message, stripPrefix),
  publishedAs: ({ topic, strip_prefix: stripPrefix, payload, retain, url, hops_max: hopsMax }, message, cluster) => ({
    topic: topicFor(topic, message, stripPrefix),
    payload: payloadFor(payload, message),
    qos: message.qos as 0 | 1 | 2,
    retain: retain && message.retain,
    properties: passedOn(message.properties, markEntering(message.properties, { cluster, url, hopsMax })),
  }),
})

const passedOn = (properties: MessageProperties, userProperties: MessageProperties['userProperties']): MessageProperties => ({
  ...properties,
  userProperties,
})
