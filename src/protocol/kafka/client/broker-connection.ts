// SPDX-License-Identifier: Apache-2.0
// A connection to one broker. It negotiates versions and authenticates before the first request, and again before its session expires.
import { isPlatformError, messageOf } from '#base/error'
import type { Hashing } from '#base/port/hashing'
import type { Random } from '#base/port/random'
import { ScramClient } from '#base/scram-client'
import type { BrokerAddress, RemoteCluster, SaslCredentials } from '#contract/client/kafka-gateway'
import type { Api, ApiRange } from '../codec/api.ts'
import type { ReadShape, Shape, WrittenShape } from '../codec/field.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { API_VERSIONS } from '../connection/api-versions.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../security/sasl.ts'
import { blocked, outage, responseError, throwIfError } from './client-error.ts'
import { type PipelinePorts, RequestPipeline } from './request-pipeline.ts'

const CONNECT_MS_MAX = 10_000
const NONCE_BYTES = 18
/** The part of a SASL session's lifetime after which the next request renews it (KIP-368). */
const RENEWAL_RATIO = 0.8

export interface ClientPorts extends PipelinePorts {
  readonly random: Random
  readonly hashing: Hashing
}

export interface SendOptions {
  /** How long the broker may hold the request on purpose. Extends the timeout. */
  readonly waitMs?: number
  readonly versionMax?: number
}

export class BrokerConnection {
  readonly #ports: ClientPorts
  readonly #cluster: RemoteCluster
  readonly #pipeline: RequestPipeline
  #versions: ReadonlyMap<number, { readonly lowest: number; readonly highest: number }> = new Map()
  /** Resolves when requests may be sent, or when the pipeline has failed. */
  #ready: Promise<void>
  #renewAtMs = Number.POSITIVE_INFINITY

  constructor(ports: ClientPorts, cluster: RemoteCluster, broker: BrokerAddress) {
    this.#ports = ports
    this.#cluster = cluster
    this.#pipeline = new RequestPipeline(ports, cluster, broker)
    this.#ready = this.#orFail(this.#negotiate().then(() => this.#authenticate()))
  }

  get isOpen(): boolean {
    return this.#pipeline.isOpen
  }

  /** Requests are sent in call order. */
  async send<Request extends Shape, Response extends Shape>(
    kind: Api<Request, Response>,
    request: WrittenShape<Request>,
    { waitMs = 0, versionMax }: SendOptions,
  ): Promise<ReadShape<Response>> {
    if (this.#ports.clock.monotonic() >= this.#renewAtMs) {
      this.#renewAtMs = Number.POSITIVE_INFINITY
      this.#ready = this.#orFail(this.#ready.then(() => this.#authenticate()))
    }
    await this.#ready
    // A failed pipeline rejects with its own cause.
    const version = this.isOpen ? this.#versionOf(kind, versionMax) : 0
    return await this.#pipeline.send(kind, version, request, this.#cluster.timeoutMs + waitMs)
  }

  close(): void {
    this.#pipeline.fail(outage(`the connection to ${this.#pipeline.name} was closed`))
  }

  #orFail(step: Promise<void>): Promise<void> {
    return step.catch((error: unknown) => this.#pipeline.fail(isPlatformError(error) ? error : outage(messageOf(error))))
  }

  async #negotiate(): Promise<void> {
    // Every broker, Kafka 4 included, accepts version 0.
    const { error, apis } = await this.#pipeline.send(API_VERSIONS, 0, {}, Math.min(this.#cluster.timeoutMs, CONNECT_MS_MAX))
    throwIfError(error, `connecting to ${this.#pipeline.name}`)
    this.#versions = new Map(apis.map((range) => [range.key, range]))
  }

  #versionOf({ name, key, versions: [lowest, highest] }: ApiRange, versionMax = highest): number {
    const offered = this.#versions.get(key)
    const version = Math.min(highest, versionMax, offered?.highest ?? -1)
    if (version < Math.max(lowest, offered?.lowest ?? 0))
      throw responseError(KAFKA_ERROR.unsupportedVersion, `${this.#pipeline.name} has no version of ${name} in common with this client`)
    return version
  }

  async #authenticate(): Promise<void> {
    const { login, timeoutMs } = this.#cluster
    if (login === undefined) return
    const subject = `SASL ${login.mechanism} authentication at ${this.#pipeline.name}`
    const version = this.#versionOf(SASL_AUTHENTICATE)
    const { error, mechanisms } = await this.#pipeline.send(SASL_HANDSHAKE, 1, { mechanism: login.mechanism }, timeoutMs)
    throwIfError(error, subject, `the broker offers ${mechanisms.join(', ') || 'no mechanism'}`)
    const startMs = this.#ports.clock.monotonic()
    let lifetimeMs = 0
    await this.#runMechanism(login, async (message) => {
      const response = await this.#pipeline.send(SASL_AUTHENTICATE, version, { message }, timeoutMs)
      throwIfError(response.error, subject, response.errorMessage)
      lifetimeMs = response.lifetimeMs
      return response.message
    })
    if (lifetimeMs > 0) this.#renewAtMs = startMs + RENEWAL_RATIO * lifetimeMs
  }

  async #runMechanism({ mechanism, username, password }: SaslCredentials, exchange: (message: Buffer) => Promise<Buffer>): Promise<void> {
    if (mechanism === 'PLAIN') {
      await exchange(Buffer.from(`\0${username}\0${password}`))
      return
    }
    const { hashing, random } = this.#ports
    const scram = new ScramClient(mechanism, username, Buffer.from(password), hashing, random.bytes(NONCE_BYTES).toString('hex'))
    const serverFirst = await exchange(scram.clientFirst())
    const serverFinal = await exchange(await scram.clientFinal(serverFirst))
    if (!scram.verifyServer(serverFinal)) throw blocked(`the SCRAM signature of ${this.#pipeline.name} is invalid: it may be an impostor`)
  }
}
