// SPDX-License-Identifier: Apache-2.0
// Enhanced authentication (MQTT 5.0 section 4.12) for the client of `robustmq pub` and `robustmq sub`.
import type { IConnackPacket, MqttClient } from 'mqtt'
import { messageOf } from '#base/error'
import { type Connection, isScram, ScramClient } from '#cli'
import { CryptoRandom, NodeHashing } from '#runtime'

const NONCE_BYTES = 18
const CONTINUE = 24

export class MqttAuthentication {
  readonly #connection: Connection
  readonly #hashing = new NodeHashing(1)
  readonly #random = new CryptoRandom()
  #scram: ScramClient | undefined

  constructor(connection: Connection) {
    this.#connection = connection
  }

  /** What the next CONNECT says of it: each begins an exchange of its own. */
  begin(): { readonly authenticationMethod?: string; readonly authenticationData?: Buffer } {
    const { authentication, username = '', password = '' } = this.#connection
    if (authentication === undefined) return {}
    const { method, data } = authentication
    if (data !== undefined) return { authenticationMethod: method, authenticationData: data }
    if (!isScram(method)) return { authenticationMethod: method }
    const nonce = this.#random.bytes(NONCE_BYTES).toString('base64')
    this.#scram = new ScramClient(method, username, password, this.#hashing, nonce)
    return { authenticationMethod: method, authenticationData: this.#scram.first() }
  }

  /** `refused` is called when the broker cannot prove who it is. */
  follow(client: MqttClient, refused: (reason: string) => void): void {
    const { authentication } = this.#connection
    if (authentication === undefined) return
    client.on('reconnect', () => {
      client.options.properties = { ...client.options.properties, ...this.begin() }
    })
    client.handleAuth = ({ properties }, done) => {
      const answer = this.#scram?.answer(properties?.authenticationData ?? Buffer.alloc(0))
      if (answer === undefined) {
        done(new Error(`the broker asks for more than --auth-data, and this command knows only SCRAM`))
        return
      }
      answer.then(
        (data) => {
          const reply = { authenticationMethod: authentication.method, authenticationData: data }
          done(undefined, { cmd: 'auth', reasonCode: CONTINUE, properties: reply })
        },
        (error) => done(new Error(messageOf(error))),
      )
    }
    client.on('connect', ({ properties }: IConnackPacket) => {
      if (this.#scram?.isProven(properties?.authenticationData ?? Buffer.alloc(0)) === false)
        refused('the broker does not know the password: it may be another one than it says')
    })
  }
}
