// SPDX-License-Identifier: Apache-2.0
// All rows, in the order of the report.
import type { Suite } from '../operation.ts'
import { ADMIN, TENANTS } from './admin.ts'
import { AMQP_MESSAGES, AMQP_ROUTING } from './amqp.ts'
import { KAFKA_ADMIN } from './kafka-admin.ts'
import { KAFKA_GROUPS } from './kafka-groups.ts'
import { KAFKA_RECORDS } from './kafka-records.ts'
import { MQTT_MESSAGES, MQTT_RETAINED, MQTT_SESSIONS } from './mqtt.ts'
import { MQTT_SECURITY } from './mqtt-security.ts'
import { ROCKETMQ } from './rocketmq.ts'
import { BACKUP, DATA, RECOVERY } from './stored-messages.ts'

export const SUITES: readonly Suite[] = [
  MQTT_MESSAGES,
  MQTT_SESSIONS,
  MQTT_RETAINED,
  MQTT_SECURITY,
  AMQP_MESSAGES,
  AMQP_ROUTING,
  KAFKA_RECORDS,
  KAFKA_GROUPS,
  KAFKA_ADMIN,
  ROCKETMQ,
  ADMIN,
  TENANTS,
  DATA,
  BACKUP,
  RECOVERY,
]
