// SPDX-License-Identifier: Apache-2.0
// Dependencies shared by a node's RocketMQ components.
import type { BrokerServices } from '#broker'

/** The value of `protocol` in metrics and the admin API. */
export const PROTOCOL_NAME = 'rocketmq'

/** The broker's services, with the logger scoped to RocketMQ. */
export type RocketmqContext = BrokerServices
