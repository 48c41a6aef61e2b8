// SPDX-License-Identifier: Apache-2.0
// The Telemetry stream, which every client keeps open. A client does not start until its settings are answered, and the broker asks
// producers about open transactions here.
import type { GrpcCall } from '#base/port/grpc'
import { type Settings, TelemetryCommand } from '#contract/proto/generated/rocketmq'
import type { MessageInit } from '#contract/proto/message-codec'
import type { RocketmqContext } from '../context.ts'
import type { Caller, ConsumerSettings } from '../method.ts'
import { decodeRequest } from '../request-limits.ts'
import { OK, StatusError } from '../status.ts'
import { CLIENT_TYPE, timeOf } from '../wire.ts'

export interface ConnectedProducer {
  readonly caller: Caller
  readonly call: GrpcCall
  /** The topics that the producer has declared. */
  readonly topics: ReadonlySet<string>
}

const COMMAND_BYTES_MAX = 256 * 1024
/** Clients keep their own number of attempts, and accept only an exponential backoff. */
const SEND_RETRY_POLICY = { maxAttempts: 3, exponentialBackoff: { initial: timeOf(100), max: timeOf(1000), multiplier: 2 } }

export class Telemetry {
  readonly #context: RocketmqContext
  readonly #consumerSettings: ConsumerSettings
  readonly #producers = new Map<Caller, ConnectedProducer>()

  constructor(context: RocketmqContext, consumerSettings: ConsumerSettings) {
    this.#context = context
    this.#consumerSettings = consumerSettings
  }

  get producers(): readonly ConnectedProducer[] {
    return [...this.#producers.values()]
  }

  /** Resolves when the stream has ended. */
  async serve(call: GrpcCall, commands: AsyncIterable<Buffer>, caller: Caller): Promise<void> {
    caller.whenClosed(() => call.end())
    // A stream keeps its last command, and a producer's topics from an earlier one, so the largest so far stays charged.
    let chargedBytes = 0
    const keep = (bytes: number): void => {
      caller.charge(Math.max(0, bytes - chargedBytes))
      chargedBytes = Math.max(chargedBytes, bytes)
    }
    try {
      for await (const command of commands) {
        if (command.length > COMMAND_BYTES_MAX) throw new StatusError('PAYLOAD_TOO_LARGE', `a command exceeds ${COMMAND_BYTES_MAX} bytes`)
        const { settings } = decodeRequest(TelemetryCommand, command, (heapBytes) => keep(command.length + heapBytes))
        if (settings === undefined || call.isCongested) continue
        caller.trace('in', settings)
        const answer = { clientType: settings.clientType, metric: { on: false }, ...(await this.#answer(settings, call, caller)) }
        call.write(TelemetryCommand.encode(caller.trace('out', { status: OK, settings: answer })))
      }
    } finally {
      this.#producers.delete(caller)
    }
  }

  async #answer(settings: Settings, call: GrpcCall, caller: Caller): Promise<MessageInit<Settings>> {
    const { clientType, publishing } = settings
    if (clientType === CLIENT_TYPE.simpleConsumer || clientType === CLIENT_TYPE.pushConsumer)
      return await this.#consumerSettings(settings, caller)
    if (clientType !== CLIENT_TYPE.producer)
      throw new StatusError('UNRECOGNIZED_CLIENT_TYPE', 'only producers, simple consumers and push consumers are supported')
    const topics = publishing?.topics ?? []
    this.#producers.set(caller, { caller, call, topics: new Set(topics.map(({ name }) => name)) })
    const maxBodySize = this.#context.config().rocketmq.messageBytesMax
    return { backoffPolicy: SEND_RETRY_POLICY, publishing: { topics, maxBodySize, validateMessageType: true } }
  }
}
