// SPDX-License-Identifier: Apache-2.0
// The `link` connector type, which [[link]] defines: the edge's end of a link.
import * as z from 'zod'
import { parseSize } from '#base/config/text/size'
import { CA_CERTIFICATE, CLIENT_CERTIFICATE, SERVER_NAME, serverUrl } from '../sink/server.ts'
import { DURATION } from '../sink/setting.ts'
import type { SinkType } from '../sink/sink.ts'
import { BYTE_RATE_MIN } from './frames.ts'
import { ROUTES, renamed } from './routes.ts'

const BATCH_MS_MAX = 3_600_000
const PROXY_URL = /^\w+:\/\/(?:[^/?#]*@)?[^/?#@,]+\/?$/

const BYTE_RATE = z.union([z.string(), z.number()]).transform((given, check): number => {
  const bytes = typeof given === 'number' ? given : (parseSize(given.replace(/\/s$/, '')) ?? 0)
  if (!Number.isSafeInteger(bytes) || bytes < BYTE_RATE_MIN) check.addIssue('expected bytes per second, at least "1KiB"')
  return bytes
})

const SETTINGS = z.strictObject({
  url: serverUrl(['ws', 'wss'], 'wss://host:8084/link').describe("The hub's WebSocket listener: wss://host:8084/link."),
  username: z.string().min(1).max(256).optional().describe('A user of the hub that has link = true. The hub names the site after it.'),
  password: z.string().max(8192).optional().describe('Password, such as "${env:CONNECTOR_LINK}".'),
  up: ROUTES.default([])
    .describe('Routes to the hub: [{ filter = "plant/#", prefix = "site7/", priority = 1 }].')
    .meta({ examples: [[{ filter: 'plant/#', prefix: 'site7/' }]] }),
  down: ROUTES.default([]).describe('Routes from the hub: [{ filter = "site7/cmd/#", strip_prefix = "site7/" }].'),
  byte_rate: BYTE_RATE.optional().describe('Maximum compressed bytes per second in each direction, such as "64KiB".'),
  batch_time: DURATION.refine((ms) => ms <= BATCH_MS_MAX, 'expected at most 1h')
    .optional()
    .describe('How long routes of priority 0 collect messages, which compress better together. By default they do not wait.'),
  proxy: serverUrl(['http', 'https'], 'http://proxy.example:3128')
    .refine((url) => URL.canParse(url) && PROXY_URL.test(url), 'expected one host and no path; in a password write / ? # as %2F %3F %23')
    .optional()
    .describe('An HTTP proxy that leads to the hub: http://USER:PASSWORD@HOST:PORT. Variables such as HTTPS_PROXY do not apply.'),
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  ...CLIENT_CERTIFICATE,
})

export type LinkSettings = z.output<typeof SETTINGS>

function defectsOf(settings: LinkSettings): string[] {
  const { url, username, client_cert, up, down } = settings
  const parsed = URL.canParse(url) ? new URL(url) : undefined
  return [
    ...(parsed?.username === '' && parsed.hash === '' ? [] : ['url: expected one host, without a user or "#"']),
    ...(up.length + down.length === 0 ? ['up: a link needs at least one route in `up` or `down`'] : []),
    ...((username ?? client_cert) === undefined ? ['username: the hub admits only users, by password or by client_cert'] : []),
    ...(['ca', 'client_cert'] as const).flatMap((key) =>
      settings[key] !== undefined && url.startsWith('ws:') ? `${key}: needs a URL that begins with wss://` : [],
    ),
  ]
}

/** A sink type, except that `LinkRun` opens one sink per route. */
export const LINK: Omit<SinkType, 'open'> = {
  type: 'link',
  summary: 'Exchanges messages with another RobustMQ cluster over one WebSocket, each exactly once.',
  schema: SETTINGS,
  secrets: ['password', 'client_key', 'proxy'],
  defects: defectsOf,
  batch: () => ({ records: 5000, waitMs: 0 }),
  preview: ({ up }: LinkSettings, { topic, payload, qos, retain }) => ({
    topic: renamed(up, topic),
    payload: payload.toString(),
    qos,
    retain,
  }),
}
