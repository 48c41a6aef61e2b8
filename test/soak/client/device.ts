// SPDX-License-Identifier: Apache-2.0
// A device of a reconnect storm. It subscribes to its own will message, which shows that its session has survived.
import assert from 'node:assert/strict'
import { messageOf } from '#base/error'
import { eventually } from '../../cluster/eventually.ts'
import { RawClient } from '../../cluster/raw-client.ts'
import type { SimRandom } from '../../sim/world/random.ts'
import { RECOVERY } from '../deployment.ts'
import type { Target } from './client.ts'

const SESSION_EXPIRY_SECONDS = 86_400

export class Device {
  readonly #name: string
  readonly #target: Target
  readonly #random: SimRandom
  #client: RawClient | undefined

  /** `name` is the client id and the topic. */
  constructor(name: string, target: Target, random: SimRandom) {
    this.#name = name
    this.#target = target
    this.#random = random
  }

  async comeOnline(): Promise<void> {
    const will = { topic: this.#name, payload: Buffer.from('offline'), qos: 1, retain: false } as const
    await this.#connect({ clean: true, will }, async (client) => {
      client.onPacket = ({ cmd }) => cmd === 'publish'
      client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: this.#name, qos: 1 }] })
      assert.deepEqual((await client.next('suback')).granted, [1])
    })
  }

  /** Drops the connection, resumes the session on any broker, and goes offline. */
  async reconnect(): Promise<void> {
    await this.#connect({ clean: false }, async (client) => {
      const { topic, payload, messageId = 0 } = await client.next('publish')
      assert.deepEqual([topic, String(payload)], [this.#name, 'offline'])
      client.send({ cmd: 'puback', messageId })
      await client.disconnect()
    })
  }

  /** Retries until `use` has succeeded. */
  async #connect(options: object, use: (client: RawClient) => Promise<void>): Promise<void> {
    const { brokers, username, password } = this.#target
    const login = { username, password: Buffer.from(password), properties: { sessionExpiryInterval: SESSION_EXPIRY_SECONDS } }
    const attempt = async (): Promise<void> => {
      this.#client?.destroy()
      this.#client = await RawClient.open(this.#random.pick(brokers).mqtt, 5)
      assert.equal((await this.#client.handshake(this.#name, { ...login, ...options })).reasonCode, 0)
      await use(this.#client)
    }
    await eventually(() => attempt().catch((error) => assert.fail(messageOf(error))), RECOVERY).catch((error) =>
      assert.fail(`${username} ${this.#name} ${messageOf(error)}`),
    )
  }
}
