// SPDX-License-Identifier: Apache-2.0
// Dependencies shared by a node's AMQP components.
import type { LogFields } from '#base/port/logger'
import type { BrokerServices } from '#broker'
import { sizeRefusal } from './codec/content-assembler.ts'

/** The value of `protocol` in metrics and the admin API, and the owner of AMQP's queues. */
export const PROTOCOL_NAME = 'amqp'

/** What the server calls itself by default, because client libraries choose their behaviour by this name and version (D-1911). */
export const RABBITMQ_PRODUCT = 'RabbitMQ'
export const RABBITMQ_VERSION = '4.2.0'

/** The broker's services, with the logger scoped to AMQP. */
export type AmqpContext = BrokerServices

/** Logs a problem that concerns no single connection, at most once a minute per text and subject. `what` is a constant message. */
export const warn = ({ shared }: Pick<AmqpContext, 'shared'>, what: string, fields: LogFields = {}, subject = ''): void =>
  shared.observers.refusals.log({ clientId: PROTOCOL_NAME, address: '' }, what, fields, subject)

/** Says why a message body of this size is refused. Undefined if it is accepted. */
export const oversizeOf = ({ config }: Pick<AmqpContext, 'config'>, bodyBytes: number): string | undefined =>
  sizeRefusal(bodyBytes, config().amqp.messageBytesMax)
