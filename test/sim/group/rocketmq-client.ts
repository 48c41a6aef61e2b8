// SPDX-License-Identifier: Apache-2.0
// A simulated RocketMQ client on one connection at a time. It does not retry.

import {
  AckMessageRequest,
  ChangeInvisibleDurationRequest,
  type Message,
  ReceiveMessageRequest,
  ReceiveMessageResponse,
  SendMessageRequest,
  SendMessageResponse,
  type Status,
  StatusResponse,
  TelemetryCommand,
} from '#contract/proto/generated/rocketmq'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { CLIENT_TYPE, timeOf } from '../../../src/protocol/rocketmq/wire.ts'
import { pause } from '../kafka/kafka-client.ts'
import { never } from '../kafka/kafka-connection.ts'
import type { Endpoint } from '../port/connection.ts'
import { frameOf, frameReader, GRPC_REQUEST, GRPC_RESPONSE } from '../port/grpc.ts'
import { LEASE_MS, ROCKETMQ_PORT_OFFSET } from './group-configuration.ts'
import { type GroupContext, GroupViolation, type Job, markStored } from './group-ledger.ts'

const POLL_MS = 2_000
const REQUEST_TIMEOUT_MS = 6_000
const RETRY_MS = 200
const EXPECTED_CODES: readonly number[] = [
  CODE.OK,
  CODE.MULTIPLE_RESULTS,
  CODE.MESSAGE_NOT_FOUND,
  CODE.INVALID_RECEIPT_HANDLE,
  CODE.HA_NOT_AVAILABLE,
  CODE.MASTER_PERSISTENCE_TIMEOUT,
]

export interface Subscription {
  /** The consumer group's name. */
  readonly name: string
  readonly topic: string
}

interface PendingCall {
  readonly frame: Buffer
  readonly responses: Buffer[]
  readonly isStream: boolean
  readonly resolve: (responses: readonly Buffer[]) => void
}

const resourcesOf = ({ name, topic }: Subscription) => ({ group: { name }, topic: { name: topic } })

export class RocketmqClient {
  readonly #context: GroupContext
  readonly #name: string
  readonly #calls = new Map<number, PendingCall>()
  #endpoint: Endpoint | undefined
  #lastId = 0
  #isOpen = true

  constructor(context: GroupContext, name: string) {
    this.#context = context
    this.#name = name
    const onData = frameReader(GRPC_RESPONSE, (frame) => {
      const call = this.#calls.get(frame.id)
      if (frame.kind === 'message') call?.responses.push(frame.response)
      else if (call?.isStream) this.close()
      else this.#calls.delete(frame.id)
      if (frame.kind === 'end' || call?.isStream) call?.resolve(call.responses)
    })
    context.network.connect(context.cluster.portFor(name) + ROCKETMQ_PORT_OFFSET, {
      refused: () => this.close(),
      opened: (endpoint) => {
        this.#endpoint = endpoint
        if (!this.#isOpen || context.isKilled?.()) endpoint.destroy()
        for (const { frame } of this.#calls.values()) endpoint.write(frame)
        return { onData, onDrain: () => {}, onEnd: () => {}, onClose: () => this.close() }
      },
    })
  }

  /** False once the connection has ended. */
  get isOpen(): boolean {
    return this.#isOpen
  }

  close(): void {
    this.#isOpen = false
    this.#endpoint?.destroy()
    for (const { resolve } of this.#calls.values()) resolve([])
    this.#calls.clear()
  }

  /** Records the offsets of the jobs that were stored. */
  async send(jobs: readonly Job[]): Promise<void> {
    const messages = jobs.map(({ topic, value, messageGroup }) => ({
      topic: { name: topic },
      body: Buffer.from(value),
      systemProperties: { messageId: value, messageGroup },
    }))
    const [response] = await this.#call('SendMessage', SendMessageRequest.encode({ messages }))
    for (const [at, { status, offset }] of (response ? SendMessageResponse.decode(response).entries : []).entries())
      if (this.#isOk(status)) markStored(this.#context, jobs[at] as Job, offset)
  }

  /** Opens the telemetry stream that a push consumer's leases depend on. */
  async joinAsPushConsumer({ name }: Subscription): Promise<void> {
    const settings = { clientType: CLIENT_TYPE.pushConsumer, subscription: { group: { name } } }
    await this.#call('Telemetry', TelemetryCommand.encode({ settings }))
  }

  async receive({ name, topic }: Subscription, isPush: boolean): Promise<readonly Message[]> {
    const request = ReceiveMessageRequest.encode({
      group: { name },
      messageQueue: { topic: { name: topic } },
      batchSize: this.#context.random.pick([2, 32, 32]),
      autoRenew: isPush,
      invisibleDuration: timeOf(LEASE_MS),
      longPollingTimeout: timeOf(POLL_MS),
    })
    const responses = (await this.#call('ReceiveMessage', request)).map((bytes) => ReceiveMessageResponse.decode(bytes))
    if (!this.#isOk(responses[0]?.status)) await pause(this.#context, RETRY_MS)
    return responses.flatMap(({ message }) => message ?? [])
  }

  /** Resolves with whether the broker has confirmed it. */
  acknowledge(subscription: Subscription, { systemProperties: { receiptHandle } }: Message): Promise<boolean> {
    return this.#succeeds('AckMessage', AckMessageRequest.encode({ ...resourcesOf(subscription), entries: [{ receiptHandle }] }))
  }

  async release(subscription: Subscription, { systemProperties: { receiptHandle } }: Message): Promise<void> {
    const request = { ...resourcesOf(subscription), receiptHandle, invisibleDuration: timeOf(0) }
    await this.#succeeds('ChangeInvisibleDuration', ChangeInvisibleDurationRequest.encode(request))
  }

  async #succeeds(method: string, request: Buffer): Promise<boolean> {
    const [response] = await this.#call(method, request)
    return this.#isOk(response && StatusResponse.decode(response).status)
  }

  #isOk(status: Status | undefined): boolean {
    const { login } = this.#context.network
    // A tenant starts after its node, and stops before it.
    const isTenantAbsent = status?.code === CODE.TOO_MANY_REQUESTS && login !== undefined
    if (isTenantAbsent || (status?.code === CODE.UNAUTHORIZED && login?.mayBeRefused === true)) this.close()
    else if (status !== undefined && !EXPECTED_CODES.includes(status.code))
      throw new GroupViolation('protocol', `${this.#name} got status ${status.code}: ${status.message}`)
    return status?.code === CODE.OK
  }

  /** Resolves without responses if the connection ends first. A call that times out ends it. */
  async #call(method: string, request: Buffer): Promise<readonly Buffer[]> {
    if (!this.#isOpen) return []
    const { world, network, isKilled } = this.#context
    const id = ++this.#lastId
    const call = { id, method, clientId: this.#name, request }
    const frame = frameOf(
      GRPC_REQUEST,
      network.login === undefined ? { kind: 'call', ...call } : { kind: 'callWithLogin', ...call, ...network.login },
    )
    this.#endpoint?.write(frame)
    const timeout = world.schedule('client', undefined, REQUEST_TIMEOUT_MS, () => this.close())
    const responses = await new Promise<readonly Buffer[]>((resolve) =>
      this.#calls.set(id, { frame, responses: [], isStream: method === 'Telemetry', resolve }),
    )
    timeout.run = undefined
    if (isKilled?.()) return await never()
    if (world.trace.recording)
      world.trace.line(`${world.nowMs.toFixed(3).padStart(12)} ${this.#name} ${method}: ${responses.length} responses`)
    return responses
  }
}
