// SPDX-License-Identifier: Apache-2.0
// Tells the operator about non-durable queues, which a restart does not delete (D-3022).
import type { Component } from '#base/component'
import { hasDurableLogs } from '#base/node-kind'
import { describeResource } from '../codec/amqp-error.ts'
import type { AmqpContext } from '../context.ts'
import { effectiveArguments } from './arguments.ts'
import type { Catalog } from './catalog.ts'
import type { Queue } from './model.ts'

export const TRANSIENT_ADVICE =
  "non-durable queues and their messages survive restarts, unlike in RabbitMQ; a policy with 'expires' deletes unused ones"

/** Whether a restart would delete the queue in RabbitMQ, while nothing does here. */
export const isKeptThoughTransient = (queue: Queue): boolean =>
  queue.id.home === undefined && !(queue.isDurable || queue.isExclusive || queue.isAutoDelete || effectiveArguments(queue).has('x-expires'))

/** Starts after the topology. */
export const transientQueueWarning = ({ config, ports }: AmqpContext, catalog: Catalog): Component => ({
  name: 'amqp non-durable queues',
  start: async () => {
    const kept = hasDurableLogs(config().roles) ? [...catalog.allQueues()].filter(isKeptThoughTransient) : []
    const [first] = kept
    if (first !== undefined)
      ports.logger.log('warn', TRANSIENT_ADVICE, { queues: kept.length, first: describeResource('queue', first.vhost, first.name) })
  },
  stop: async () => {},
})
