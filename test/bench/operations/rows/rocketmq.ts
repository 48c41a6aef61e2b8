// SPDX-License-Identifier: Apache-2.0
// RocketMQ: every call that the node serves. The baseline is one call of a grpc-js server that echoes its request.
import assert from 'node:assert/strict'
import { once as onceEvent } from 'node:events'
import * as proto from '#contract/proto/generated/rocketmq'
import { MESSAGE_TYPE, RESOLUTION, timeOf } from '../../../../src/protocol/rocketmq/wire.ts'
import { grpcFrame, messageOf, RocketmqWireClient, withToken } from '../../../cluster/rocketmq/wire-client.ts'
import { counting, once, type Prepare, type Run, row, type Suite, sample, times, unique } from '../operation.ts'
import { grpcEcho } from '../peers.ts'

type Fields = Parameters<typeof messageOf>[2]

const BODY = sample(0)
const INVISIBLE_MS = 600_000
const BATCH_SIZE = 32
/** The node returns these bytes without decoding them. */
const ENDPOINTS = Buffer.from([8, 1])

/** A producer and a consumer of a new topic, on different nodes. */
function clientsOf({ server, scope }: Run) {
  const [producer, consumer] = [0, 1].map((node) => new RocketmqWireClient(scope, `127.0.0.1:${server.port('rocketmq', node)}`)) as [
    RocketmqWireClient,
    RocketmqWireClient,
  ]
  const headers = server.login && withToken(server.login.username, server.login.password)
  const name = unique('topic')
  const names = { topic: { name }, group: { name } }
  const call = async (method: string, request: Buffer, client = consumer): Promise<Buffer> => {
    const [response] = await client.call(method, request, headers)
    assert.equal(proto.StatusResponse.decode(response).status.message, 'OK')
    return response
  }
  const send = async (count: number, fieldsOf: (index: number) => Fields = () => ({})) => {
    const request = proto.SendMessageRequest.encode({
      messages: times(count, (at) => messageOf(name, BODY, { messageId: unique('id'), ...fieldsOf(at) })),
    })
    const { entries } = proto.SendMessageResponse.decode(await call('SendMessage', request, producer))
    assert.equal(entries.length, count)
    return entries
  }
  const receive = (count: number) => consumer.receive({ group: name, topic: name, waitMs: 5000 }, count, INVISIBLE_MS, headers)
  const acknowledge = ({ systemProperties }: proto.Message) =>
    call('AckMessage', proto.AckMessageRequest.encode({ ...names, entries: [systemProperties] }))
  /** As in the official clients, each message is settled by a call of its own. */
  const consume = async (count: number, settle = acknowledge): Promise<void> => {
    for (let left = count; left > 0; ) left -= (await Promise.all((await receive(Math.min(left, BATCH_SIZE))).map(settle))).length
  }
  const fill = async (count: number, fieldsOf?: (index: number) => Fields): Promise<void> => {
    for (let left = count; left > 0; left -= 500) await send(Math.min(left, 500), fieldsOf)
  }
  return { names, headers, producer, call, send, receive, consume, fill }
}

type Clients = ReturnType<typeof clientsOf>

const concurrent = (name: string, unit: string, operation: (clients: Clients) => Promise<unknown>) =>
  row(name, unit, [1, 'at a time'], async (run) => {
    const clients = clientsOf(run)
    return counting(run.size, () => Promise.all(times(run.size, () => operation(clients))))
  })

const backlog =
  (drain: (clients: Clients, count: number) => Promise<unknown>, fieldsOf?: (index: number) => Fields): Prepare =>
  async (run) => {
    const clients = clientsOf(run)
    return { before: () => clients.fill(run.size, fieldsOf), round: counting(run.size, () => drain(clients, run.size)) }
  }

const delayedBy = (delayMs: number) => (): Fields => ({ messageType: MESSAGE_TYPE.delay, deliveryTimestamp: timeOf(Date.now() + delayMs) })

const echoes: Prepare = async (run) => {
  const [{ producer }, request] = [clientsOf(run), proto.SendMessageRequest.encode({ messages: [messageOf('echo', BODY)] })]
  return counting(10, () => Promise.all(times(10, async () => assert.deepEqual(await producer.call('SendMessage', request), [request]))))
}

export const ROCKETMQ: Suite = {
  name: 'rocketmq',
  peer: { name: 'gRPC echo', start: grpcEcho, prepare: echoes },
  rows: [
    concurrent('rocketmq-send', 'message', ({ send }) => send(1)),
    row('rocketmq-batch', 'message', [10, 'per call'], async (run) => {
      const { send } = clientsOf(run)
      return counting(run.size, () => send(run.size))
    }),
    concurrent('rocketmq-route', 'call', async ({ call, names }) => {
      const route = proto.QueryRouteResponse.decode(
        await call('QueryRoute', proto.QueryRouteRequest.encode({ ...names, endpoints: ENDPOINTS })),
      )
      const { assignments } = proto.QueryAssignmentResponse.decode(
        await call('QueryAssignment', proto.QueryAssignmentRequest.encode({ ...names, endpoints: ENDPOINTS })),
      )
      assert.deepEqual([route.messageQueues.length, assignments.length], [1, 1])
    }),
    concurrent('rocketmq-session', 'session', async ({ producer, call, names, headers }) => {
      const stream = producer.open('Telemetry', { ...headers, 'x-mq-client-id': unique('client') })
      stream.write(grpcFrame(proto.TelemetryCommand.encode({ settings: { clientType: 1, publishing: { topics: [names.topic] } } })))
      const [frame] = (await onceEvent(stream, 'data')) as [Buffer]
      assert.equal(proto.TelemetryCommand.decode(frame.subarray(5)).status?.message, 'OK')
      for (const method of ['Heartbeat', 'NotifyClientTermination']) await call(method, proto.ClientRequest.encode({}), producer)
      await onceEvent(stream.end().resume(), 'close')
    }),
    row(
      'rocketmq-receive',
      'message',
      [200, 'messages'],
      backlog(({ consume }, count) => consume(count)),
    ),
    row(
      'rocketmq-fifo',
      'message',
      [200, 'messages'],
      backlog(
        ({ consume }, count) => consume(count),
        (index) => ({ messageType: MESSAGE_TYPE.fifo, messageGroup: `order${index % 20}` }),
      ),
    ),
    row(
      'rocketmq-dead-letter',
      'message',
      [50, 'messages'],
      backlog(({ consume, call, names }, count) =>
        consume(count, ({ systemProperties: { receiptHandle = '' } }) =>
          call('ForwardMessageToDeadLetterQueue', proto.ForwardMessageToDeadLetterQueueRequest.encode({ ...names, receiptHandle })),
        ),
      ),
    ),
    row('rocketmq-invisible', 'call', [100, 'invisible'], async (run) => {
      const { fill, receive, call, names } = clientsOf(run)
      await fill(run.size)
      const handles: string[] = []
      while (handles.length < run.size)
        handles.push(...(await receive(run.size)).map(({ systemProperties }) => systemProperties.receiptHandle ?? ''))
      return once(async () => {
        const request = proto.ChangeInvisibleDurationRequest.encode({
          ...names,
          receiptHandle: handles.shift() ?? '',
          invisibleDuration: timeOf(INVISIBLE_MS),
        })
        handles.push(proto.ChangeInvisibleDurationResponse.decode(await call('ChangeInvisibleDuration', request)).receiptHandle)
      })
    }),
    row('rocketmq-delay', 'message', [10, 'at a time'], async (run) => {
      const { send, consume } = clientsOf(run)
      return counting(run.size, () => Promise.all(times(run.size, () => send(1, delayedBy(100)))).then(() => consume(run.size)))
    }),
    concurrent('rocketmq-recall', 'message', async ({ send, call, names, producer }) => {
      const [{ recallHandle, messageId } = assert.fail()] = await send(1, delayedBy(INVISIBLE_MS))
      const response = await call('RecallMessage', proto.RecallMessageRequest.encode({ ...names, recallHandle }), producer)
      assert.equal(proto.RecallMessageResponse.decode(response).messageId, messageId)
    }),
    row('rocketmq-transaction', 'message', [1, 'at a time'], async (run) => {
      const { send, call, consume, names, producer } = clientsOf(run)
      const commit = async (): Promise<void> => {
        const [{ transactionId } = assert.fail()] = await send(1, () => ({ messageType: MESSAGE_TYPE.transaction }))
        await call(
          'EndTransaction',
          proto.EndTransactionRequest.encode({ ...names, transactionId, resolution: RESOLUTION.commit }),
          producer,
        )
      }
      return counting(run.size, () => Promise.all(times(run.size, commit)).then(() => consume(run.size)))
    }),
  ],
}
