// SPDX-License-Identifier: Apache-2.0
// Settings of the MQTT source.
import * as z from 'zod'
import { HOPS_SETTING } from '../../sink/loop-detection.ts'
import { CA_CERTIFICATE, CLIENT_CERTIFICATE, SERVER_NAME, serverUrl } from '../../sink/server.ts'
import { DURATION } from '../../sink/setting.ts'
import { PAYLOAD_TEMPLATE, TEMPLATE } from '../../sink/template.ts'
import { STRIP_PREFIX } from '../../sink/topic-name.ts'

export const MQTT_SETTINGS = z.strictObject({
  url: serverUrl(['mqtt', 'mqtts'], 'mqtt://host:1883').describe('The remote broker: mqtt://host:1883, mqtts://host:8883.'),
  username: z.string().optional().describe('User name at the remote broker.'),
  password: z.string().optional().describe('Password, such as "${env:CONNECTOR_BRIDGE}".'),
  client_id: z
    .string()
    .min(1)
    .optional()
    .describe(
      'Client id at the remote broker, which keeps messages for it. By default made from the cluster and the name of the connector.',
    ),
  topic: TEMPLATE.prefault('${topic}').describe(
    'Local topic: site-7/${topic}. Values other than the topic must not contain "/", "+" or "#".',
  ),
  strip_prefix: STRIP_PREFIX,
  payload: PAYLOAD_TEMPLATE.optional().describe('Payload template. By default the payload is unchanged.'),
  qos: z
    .union([z.literal(0), z.literal(1), z.literal(2)])
    .default(2)
    .describe('Messages keep the QoS that they were published with, up to this one.'),
  retain: z.boolean().default(true).describe('Preserve the retain flag.'),
  hops_max: HOPS_SETTING,
  session_expiry: DURATION.prefault('30d').describe('Session Expiry Interval at the remote broker.'),
  version: z
    .enum(['5', '3.1.1'])
    .default('5')
    .describe('MQTT version. 3.1.1 has no loop detection: use different topics in each direction.'),
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  ...CLIENT_CERTIFICATE,
})
export type Settings = z.output<typeof MQTT_SETTINGS>
