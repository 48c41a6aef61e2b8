// SPDX-License-Identifier: Apache-2.0
// Settings of the HTTP source.
import * as z from 'zod'
import { PAYLOAD_TEMPLATE, TEMPLATE } from '../../sink/template.ts'

export const HTTP_SETTINGS = z.strictObject({
  topic: TEMPLATE.prefault('${topic}').describe(
    'Topic of the messages: hooks/${payload.kind}. By default the path behind /ingest/, which begins with the name of the connector.',
  ),
  payload: PAYLOAD_TEMPLATE.optional().describe('Payload of the messages. By default the body as it is.'),
  array: z.boolean().default(true).describe('Each member of a JSON array is a message. Otherwise the array is one.'),
  qos: z
    .union([z.literal(0), z.literal(1), z.literal(2)])
    .default(1)
    .describe('QoS of the messages.'),
  retain: z.boolean().default(false).describe('The messages are retained.'),
  headers: z
    .array(z.string().regex(/^[\w-]{1,64}$/, 'expected the name of a header'))
    .max(20)
    .default([])
    .describe('Headers of the request that become user properties: ["x-github-event"].'),
  keys: z
    .array(z.string())
    .min(1)
    .max(100)
    .optional()
    .describe('Names of the API keys that may send. By default all with the role ingest.'),
  secret: z
    .string()
    .min(8)
    .optional()
    .describe('Webhook secret of GitHub, GitLab or Stripe, accepted instead of an API key: "${env:CONNECTOR_GITHUB}".'),
  rate: z.number().positive().max(1_000_000).optional().describe('Maximum messages per second and node. More are answered with 429.'),
})
export type Settings = z.output<typeof HTTP_SETTINGS>
