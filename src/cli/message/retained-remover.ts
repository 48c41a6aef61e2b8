// SPDX-License-Identifier: Apache-2.0
// `robustmq sub --remove-retained`: clears retained messages in the background. A message handler cannot await the PUBACK, which
// arrives behind the messages that are still to be handled.
import { messageOf } from '#base/error'
import type { MqttClient } from './mqtt-client.ts'

/** Mosquitto's default Receive Maximum. */
const IN_FLIGHT_MAX = 20
const REMOVAL = { payload: Buffer.alloc(0), qos: 1, retain: true, properties: { userProperties: [] } } as const

export class RetainedRemover {
  /** Each lane is a chain of removals, of which one is in flight. */
  readonly #lanes: Promise<MqttClient>[]
  readonly #onFailure: (problem: string) => void
  #attach: (client: MqttClient) => void = () => undefined
  #count = 0

  constructor(onFailure: (problem: string) => void) {
    this.#onFailure = onFailure
    const attached = new Promise<MqttClient>((resolve) => {
      this.#attach = resolve
    })
    this.#lanes = Array.from({ length: IN_FLIGHT_MAX }, () => attached)
  }

  /** A resumed session may deliver messages before its client is attached. */
  attach(client: MqttClient): void {
    this.#attach(client)
  }

  remove(topic: string): void {
    const lane = this.#count++ % IN_FLIGHT_MAX
    const removed = (this.#lanes[lane] as Promise<MqttClient>).then(async (client) => {
      await client.publish({ ...REMOVAL, topic })
      return client
    })
    removed.catch((error: unknown) => this.#onFailure(messageOf(error)))
    this.#lanes[lane] = removed
  }

  /** Resolves once the broker has acknowledged every removal, and rejects if it refused one. */
  async flush(): Promise<void> {
    await Promise.all(this.#lanes)
  }
}
