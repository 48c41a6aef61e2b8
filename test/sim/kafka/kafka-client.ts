// SPDX-License-Identifier: Apache-2.0
// A simulated Kafka client's network layer: finds leaders and coordinators, retries, and injects delayed copies of its requests.
import { must } from '#base/assert'
import type { ReadShape, Shape } from '../../../src/protocol/kafka/codec/field.ts'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { FIND_COORDINATOR } from '../../../src/protocol/kafka/group/message/member-messages.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import type { SimProbe } from '../port/probe.ts'
import type { SimRandom } from '../world/random.ts'
import { KAFKA_PORT_OFFSET, type KafkaConfiguration } from './kafka-configuration.ts'
import { type ClientProcess, KafkaConnection, type Message } from './kafka-connection.ts'
import { type KafkaLedger, KafkaViolation, type Partition } from './kafka-ledger.ts'

const BACKOFF_MS = 200
/** A copy races with its original, arrives during one of the next transactions, or arrives after a failover. */
const COPY_DELAYS_MS = [2, 30, 300, 2_000]
const RETRIABLE: readonly number[] = [
  KAFKA_ERROR.unknownTopicOrPartition,
  KAFKA_ERROR.leaderNotAvailable,
  KAFKA_ERROR.notLeaderOrFollower,
  KAFKA_ERROR.requestTimedOut,
  KAFKA_ERROR.coordinatorLoadInProgress,
  KAFKA_ERROR.coordinatorNotAvailable,
  KAFKA_ERROR.notCoordinator,
  KAFKA_ERROR.notEnoughReplicas,
  KAFKA_ERROR.concurrentTransactions,
  KAFKA_ERROR.unstableOffsetCommit,
]

export interface ClientContext extends ClientProcess {
  readonly random: SimRandom
  readonly probe: SimProbe
  readonly cluster: BrokerCluster
  readonly configuration: KafkaConfiguration
  readonly ledger: KafkaLedger
}

type Destination = 'any' | Partition | { readonly groupId: string } | { readonly transactionalId: string }

export interface Outcome {
  readonly error: number
}

export interface Call<Request extends Shape, Response extends Shape, Result> extends Message<Request, Response> {
  readonly to: Destination
  /** Selects the part of the response that has the error code. */
  readonly result: (response: NoInfer<ReadShape<Response>>) => Result
  /** The errors that the caller handles. Any other that is not retriable fails the run. */
  readonly handles?: readonly number[]
  /** Set for a write, which the network may duplicate. Called whenever a copy or a failed attempt may still take effect later. */
  readonly onStray?: () => void
}

export const pause = ({ world, random, isKilled }: ClientContext, meanMs: number): Promise<void> =>
  new Promise((resolve) => world.schedule('client', undefined, 2 * meanMs * random.fraction(), () => isKilled?.() || resolve()))

export const onlyPartition = <Result>({ topics }: { readonly topics: readonly { readonly partitions: readonly Result[] }[] }): Result =>
  must(topics[0]?.partitions[0], 'a response has the requested partition')

export class KafkaClient {
  readonly context: ClientContext
  readonly name: string
  /** Connections by port. */
  readonly #connections = new Map<number, KafkaConnection>()
  /** Ports by destination. An entry stays until a request fails, so it may be stale. */
  readonly #ports = new Map<string, number>()

  constructor(context: ClientContext, name: string) {
    this.context = context
    this.name = name
  }

  async call<Request extends Shape, Response extends Shape, Result extends Outcome>(
    call: Call<Request, Response, Result>,
  ): Promise<Result> {
    const { random, cluster, configuration } = this.context
    const key = JSON.stringify(call.to)
    for (; ; await pause(this.context, BACKOFF_MS)) {
      const port = this.#ports.get(key) ?? (await this.#discover(call.to))
      if (port === undefined) continue
      this.#ports.set(key, port)
      if (call.onStray !== undefined && cluster.isInFaultPhase && random.chance(configuration.duplicateRatio)) this.sendLate(call)
      const response = await this.#connectionTo(port).send(call)
      const result = response && call.result(response)
      if (result !== undefined && !RETRIABLE.includes(result.error)) {
        if (result.error === KAFKA_ERROR.none || call.handles?.includes(result.error)) return result
        throw new KafkaViolation('protocol', `${this.name} got error ${result.error} for ${call.api.name}`)
      }
      call.onStray?.()
      this.#ports.delete(key)
    }
  }

  /** Delivers a request later, as if on a connection that the client has abandoned. */
  sendLate<Request extends Shape, Response extends Shape>(call: Call<Request, Response, unknown>): void {
    const { world, random, probe } = this.context
    const port = (random.chance(0.8) ? this.#ports.get(JSON.stringify(call.to)) : undefined) ?? this.#anyPort()
    call.onStray?.()
    probe.reached('kafka.late-request')
    world.schedule('client', undefined, random.delayMs(random.pick(COPY_DELAYS_MS)), () => {
      const connection = new KafkaConnection(this.context, `${this.name}(late)`, port)
      void connection.send(call).then(() => connection.close())
    })
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.close()
    this.#ports.clear()
  }

  async #discover(to: Destination): Promise<number | undefined> {
    // Every broker serves every partition, which a client with stale metadata relies on.
    if (to === 'any' || ('topic' in to && this.context.random.chance(0.3))) return this.#anyPort()
    const bootstrap = this.#connectionTo(this.#anyPort())
    if ('topic' in to) {
      const metadata = await bootstrap.send({ api: METADATA, version: 9, body: { topics: [{ name: to.topic }], allowsCreation: false } })
      const leader = metadata?.topics[0]?.partitions[to.index]?.leader
      return metadata?.brokers.find(({ nodeId }) => nodeId === leader)?.port
    }
    const body = 'groupId' in to ? { keyType: 0, key: to.groupId } : { keyType: 1, key: to.transactionalId }
    const found = await bootstrap.send({ api: FIND_COORDINATOR, version: 3, body })
    return found?.error === KAFKA_ERROR.none ? found.port : undefined
  }

  #anyPort(): number {
    return this.context.cluster.portFor(this.name) + KAFKA_PORT_OFFSET
  }

  #connectionTo(port: number): KafkaConnection {
    const known = this.#connections.get(port)
    const connection = known?.isOpen ? known : new KafkaConnection(this.context, this.name, port)
    this.#connections.set(port, connection)
    return connection
  }
}
