// SPDX-License-Identifier: Apache-2.0
// A RocketMQ client on one HTTP/2 connection, without retries or validation, for requests that the official client would not send.
import { createHmac } from 'node:crypto'
import { type ClientHttp2Session, type ClientHttp2Stream, connect, type SecureClientSessionOptions } from 'node:http2'
import {
  type AckMessageEntry,
  AckMessageRequest,
  type Message,
  ReceiveMessageRequest,
  ReceiveMessageResponse,
  SendMessageRequest,
  SendMessageResponse,
  type Status,
  StatusResponse,
} from '#contract/proto/generated/rocketmq'
import type { MessageInit } from '#contract/proto/message-codec'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { timeOf } from '../../../src/protocol/rocketmq/wire.ts'
import type { TestScope } from '../server-process.ts'

type Headers = Readonly<Record<string, string>>

interface Subscription {
  readonly group: string
  readonly topic: string
}

export function signed(userName: string, secret: string, timeMs = Date.now()): Headers {
  const dateTime = new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, '')
  const signature = createHmac('sha1', secret).update(dateTime).digest('hex')
  return {
    'x-mq-date-time': dateTime,
    authorization: `MQv2-HMAC-SHA1 Credential=${userName}, SignedHeaders=x-mq-date-time, Signature=${signature}`,
  }
}

export const withToken = (userName: string, password: string): Headers => ({
  ...signed(userName, password),
  'x-mq-session-token': password,
})

export function grpcFrame(message: Buffer): Buffer {
  const frame = Buffer.concat([Buffer.alloc(5), message])
  frame.writeUInt32BE(message.length, 1)
  return frame
}

export const messageOf = (
  name: string,
  body: Buffer | string,
  system: MessageInit<Message['systemProperties']> = {},
): MessageInit<Message> => ({
  topic: { name },
  body: Buffer.from(body),
  systemProperties: { messageId: 'ID', ...system },
})

export class RocketmqWireClient {
  readonly session: ClientHttp2Session

  constructor(scope: TestScope, endpoints: string, tls?: SecureClientSessionOptions) {
    this.session = connect(`${tls ? 'https' : 'http'}://${endpoints}`, { maxSessionMemory: 1000, ...tls }).on('error', () => {})
    scope.after(() => this.session.destroy())
  }

  open(method: string, headers: Headers = {}): ClientHttp2Stream {
    const call = { ':method': 'POST', ':path': `/apache.rocketmq.v2.MessagingService/${method}`, 'content-type': 'application/grpc' }
    return this.session.request({ ...call, 'x-mq-client-id': 'wire', ...headers }).on('error', () => {})
  }

  /** Resolves with the encoded responses, and rejects if there is none. */
  call(method: string, request: Buffer, headers?: Headers): Promise<readonly [Buffer, ...Buffer[]]> {
    return new Promise((resolve, reject) => {
      const chunks: Buffer[] = []
      const stream = this.open(method, headers)
      stream.on('response', ({ 'grpc-status': status }) => {
        if (status !== undefined) reject(new Error(`gRPC status ${status}`))
      })
      stream.on('data', (chunk: Buffer) => chunks.push(chunk))
      stream.on('close', () => {
        const messages: Buffer[] = []
        for (let rest = Buffer.concat(chunks); rest.length >= 5; rest = rest.subarray(5 + rest.readUInt32BE(1)))
          messages.push(rest.subarray(5, 5 + rest.readUInt32BE(1)))
        const [first, ...others] = messages
        if (first === undefined) reject(new Error(`the stream was closed with code ${stream.rstCode}`))
        else resolve([first, ...others])
      })
      stream.end(grpcFrame(request))
    })
  }

  async status(method: string, request: Buffer, headers?: Headers): Promise<Status> {
    return StatusResponse.decode((await this.call(method, request, headers))[0]).status
  }

  /** Waits up to `waitMs` for messages. Those received stay invisible for `invisibleMs`. */
  async receive(
    { group, topic, waitMs = 0 }: Subscription & { readonly waitMs?: number },
    batchSize: number,
    invisibleMs: number,
    headers?: Headers,
  ): Promise<readonly Message[]> {
    const request = ReceiveMessageRequest.encode({
      group: { name: group },
      messageQueue: { topic: { name: topic } },
      batchSize,
      invisibleDuration: timeOf(invisibleMs),
      longPollingTimeout: timeOf(waitMs),
    })
    const responses = (await this.call('ReceiveMessage', request, headers)).map(ReceiveMessageResponse.decode)
    for (const { status } of responses)
      if (status && status.code !== CODE.OK && status.code !== CODE.MESSAGE_NOT_FOUND) throw new Error(status.message)
    return responses.flatMap(({ message }) => message ?? [])
  }

  /** Like `receive`, but a read that misses an archive's deadline yields no messages. That failure is retriable (D-2013). */
  async poll(...request: Parameters<RocketmqWireClient['receive']>): Promise<readonly Message[]> {
    return this.receive(...request).catch((error: Error) => {
      if (!/have not arrived within \d+ ms; try again$/.test(error.message)) throw error
      return []
    })
  }

  ack({ group, topic }: Subscription, entry: MessageInit<AckMessageEntry>, headers?: Headers): Promise<Status> {
    return this.status(
      'AckMessage',
      AckMessageRequest.encode({ group: { name: group }, topic: { name: topic }, entries: [entry] }),
      headers,
    )
  }

  async send(messages: readonly MessageInit<Message>[], headers?: Headers): Promise<SendMessageResponse> {
    return SendMessageResponse.decode((await this.call('SendMessage', SendMessageRequest.encode({ messages }), headers))[0])
  }
}
