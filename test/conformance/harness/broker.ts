// SPDX-License-Identifier: Apache-2.0
// The server under test and its clients, with names that no two tests share.
import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { must } from '#base/assert'
import type { ServerProcess } from '../../cluster/server-process.ts'
import { Client } from './client.ts'
import type { Connack } from './decode.ts'
import { DedicatedFixture, type Fixture, SharedFixture } from './fixture.ts'
import { type ConnectFields, encodeConnect, type Properties, type Version } from './wire.ts'

/** `connect` generates a client id by default. */
export interface Connected {
  readonly client: Client
  readonly connack: Connack
  readonly clientId: string
}

/** Only one configuration is shared: a second cluster would idle beside the first, and take CPU time from it. */
const SHARED = new SharedFixture({ settings: [] })
/** Counts across files, which keeps their names apart on the shared server. */
let nameCount = 0

export class Broker {
  readonly #version: Version
  readonly #clients: Client[] = []
  #nodes: readonly ServerProcess[] = []

  /**
   * A server with the default configuration, shared by all files in this process. `version` is the clients' default. Tests must use
   * `name` for whatever they leave behind, and must not stop nodes, reload, subscribe to `#` or count globally.
   */
  static shared(version: Version): Broker {
    return new Broker(version, SHARED)
  }

  /** A server for the calling file or suite. `settings` are overrides such as 'mqtt.max_qos=1', and `config` is the configuration file. */
  static dedicated(version: Version, settings: readonly string[] = [], config?: string): Broker {
    return new Broker(version, new DedicatedFixture({ settings, ...(config !== undefined && { config }) }))
  }

  private constructor(version: Version, fixture: Fixture) {
    this.#version = version
    before(async () => {
      this.#nodes = await fixture.acquire()
    })
    after(async () => {
      for (const client of this.#clients) client.destroy()
      await fixture.release()
    })
  }

  get server(): ServerProcess {
    return must(this.#nodes[0], 'the server runs while tests do')
  }

  /** Replaces and reloads the configuration file on all nodes. */
  async reload(config: string): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.reload(config)))
  }

  /** Returns a unique topic name or client id. */
  name(kind = 't'): string {
    nameCount++
    return `${kind}${nameCount}`
  }

  /** A connection on which nothing has been sent. */
  async open(version: Version = this.#version): Promise<Client> {
    const client = await Client.open(this.server.port, version)
    this.#clients.push(client)
    return client
  }

  /** Connects a client, which must be accepted. */
  async connect(fields: ConnectFields = {}): Promise<Connected> {
    const client = await this.open(fields.version)
    const clientId = String(fields.clientId ?? this.name('client'))
    const connack = await client.connect({ ...fields, clientId })
    assert.equal(connack.reasonCode, 0, `CONNECT was refused with 0x${connack.reasonCode.toString(16)}`)
    return { client, connack, clientId }
  }

  /** Like `connect`, but returns only the client. */
  async client(fields: ConnectFields = {}): Promise<Client> {
    return (await this.connect(fields)).client
  }

  /** A client whose session outlives its connection. */
  persistent(fields: ConnectFields = {}): Promise<Connected> {
    const { properties = [], version = this.#version, cleanStart = false } = fields
    return this.connect({ ...fields, cleanStart, properties: version === 5 ? [...PERSISTENT, ...properties] : [] })
  }

  /** The reason code that answers CONNECT, undefined when the connection is closed without one. It must be closed. */
  async refusal(fields: ConnectFields): Promise<number | undefined> {
    const client = await this.open(fields.version)
    client.send(encodeConnect({ version: client.version, clientId: this.name('client'), ...fields }))
    return client.closeReason()
  }

  /** Waits for the given seconds on the server's clock, measured with a delayed will. */
  async secondsPass(seconds: number): Promise<void> {
    const topic = this.name('clock')
    const watcher = await this.client({ version: 5 })
    await watcher.subscribe(topic)
    const will = { topic, properties: [['willDelay', seconds]] as Properties }
    const dying = await this.client({ version: 5, properties: PERSISTENT, will })
    dying.destroy()
    await watcher.take('publish')
    watcher.destroy()
  }
}

/** A session expiry that outlasts any test. */
const PERSISTENT: Properties = [['sessionExpiry', 600]]
