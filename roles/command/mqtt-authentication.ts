// SPDX-License-Identifier: Apache-2.0
// Enhanced authentication (MQTT 5.0 section 4.12) for the client of `robustmq pub` and `robustmq sub`.
import type { IConnackPacket, MqttClient } from 'mqtt'
import { messageOf } from '#base/error'
import { preparedPassword } from '#base/password'
import { isScram, ScramClient } from '#base/scram-client'
import type { Connection } from '#cli'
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

  /** Starts a new exchange and returns its CONNECT properties. */
  begin(): { readonly authenticationMethod?: string; readonly authenticationData?: Buffer } {
    const { authentication, username = '', password = '' } = this.#connection
    if (authentication === undefined) return {}
    const { method, data } = authentication
    if (data !== undefined) return { authenticationMethod: method, authenticationData: data }
    if (!isScram(method)) return { authenticationMethod: method }
    const nonce = this.#random.bytes(NONCE_BYTES).toString('base64')
    this.#scram = new ScramClient(method, username, preparedPassword(Buffer.from(password)), this.#hashing, nonce)
    return { authenticationMethod: method, authenticationData: this.#scram.clientFirst() }
  }

  /** Handles the client's AUTH packets. Calls `refused` if the broker's SCRAM signature is wrong. */
  attach(client: MqttClient, refused: (reason: string) => void): void {
    const { authentication } = this.#connection
    if (authentication === undefined) return
    client.on('reconnect', () => {
      client.options.properties = { ...client.options.properties, ...this.begin() }
    })
    client.handleAuth = ({ properties }, done) => {
      const answer = this.#scram?.clientFinal(properties?.authenticationData ?? Buffer.alloc(0))
      if (answer === undefined) {
        done(new Error(`the broker sent an authentication challenge, which is only supported for SCRAM`))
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
      if (this.#scram?.verifyServer(properties?.authenticationData ?? Buffer.alloc(0)) === false)
        refused('the SCRAM server signature is invalid: the broker may be an impostor')
    })
  }
}
