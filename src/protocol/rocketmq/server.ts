// SPDX-License-Identifier: Apache-2.0
// Assembles RocketMQ's MessagingService. Only a node that opens a RocketMQ port loads this module and its imports.

import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import type { ServeGrpc } from '#base/port/grpc'
import type { Endpoint } from '#broker'
import { ClientRequest, QueryRouteRequest, QueryRouteResponse, StatusResponse } from '#contract/proto/generated/rocketmq'
import { CALL_WINDOW } from './connection/call-window.ts'
import { type ConnectionDeps, RocketmqConnection } from './connection/connection.ts'
import { Telemetry } from './connection/telemetry.ts'
import { composeConsumption } from './consume/compose-consumption.ts'
import { PROTOCOL_NAME, type RocketmqContext } from './context.ts'
import type { Groups } from './group/compose-groups.ts'
import { type Method, unary } from './method.ts'
import { ProducerService } from './produce/producer-service.ts'
import { Transactions } from './produce/transactions.ts'
import { OK, StatusError } from './status.ts'
import { messageQueueOf, resolveTopic } from './topic.ts'
import { TopicWriter } from './topic-writer.ts'

export interface RocketmqServer {
  readonly components: readonly Component[]
  readonly accept: Endpoint['accept']
}

const UNSUPPORTED_METHODS = ['PullMessage', 'UpdateOffset', 'GetOffset', 'QueryOffset', 'SyncLiteSubscription']
/** A client's presence follows from its telemetry stream, so these are only acknowledged. */
const PRESENCE_METHODS = ['Heartbeat', 'NotifyClientTermination']
/** Requests up to this far beyond the body limit are read, so that they get RocketMQ's status and not gRPC's. */
const REQUEST_MARGIN_BYTES = 16 * 1024 * 1024

export function createServer(context: RocketmqContext, groups: Groups, serveGrpc: ServeGrpc): RocketmqServer {
  const { config, shared, ports } = context
  // After a failure, other nodes store signing keys only on request until the next start.
  void context.managedSecurity.announceSignatureLogins(PROTOCOL_NAME).catch(ignoreFailure)
  const writer = new TopicWriter(context)
  const consumption = composeConsumption(context, writer, groups)
  const telemetry = new Telemetry(context, consumption.settings)
  const transactions = new Transactions(context, writer, telemetry)
  const methods: readonly Method[] = [
    unary('QueryRoute', QueryRouteRequest, QueryRouteResponse, async ({ topic, endpoints }) => {
      const { name } = resolveTopic(context, topic.name)
      return { status: OK, messageQueues: [messageQueueOf({ ...topic, name }, endpoints)] }
    }),
    ...new ProducerService(context, writer, transactions).methods,
    ...consumption.methods,
    ...PRESENCE_METHODS.map((name) => unary(name, ClientRequest, StatusResponse, async () => ({ status: OK }))),
    ...UNSUPPORTED_METHODS.map((name) => ({
      name,
      handle: () => Promise.reject(new StatusError('NOT_IMPLEMENTED', `${name} is not supported; use a simple or push consumer`)),
    })),
  ]
  const service = {
    name: 'apache.rocketmq.v2.MessagingService',
    methods: methods.map(({ name }) => name),
    bidirectionalMethods: ['Telemetry'],
    longLivedMethods: ['Telemetry', 'ReceiveMessage'],
    requestBytesMax: config().rocketmq.messageBytesMax + REQUEST_MARGIN_BYTES,
    callsMax: CALL_WINDOW.max,
  }
  const pool = shared.network.memoryBudget.createPool(2 * service.requestBytesMax)
  ports.metrics.gauge('robustmq_rocketmq_buffered_bytes', 'Memory held by RocketMQ requests and responses.', () => pool.bytes)
  const deps: ConnectionDeps = {
    ...context,
    serve: (channel, handler) => serveGrpc(channel, service, handler),
    methods: new Map(methods.map((method) => [method.name, method])),
    telemetry,
    pool,
    failedCalls: ports.metrics.counter('robustmq_rocketmq_calls_failed_total', 'RocketMQ calls answered with a failure status.'),
  }
  return { components: [transactions, ...consumption.components], accept: (channel) => new RocketmqConnection(deps, channel) }
}
