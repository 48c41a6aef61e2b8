// SPDX-License-Identifier: Apache-2.0
// Settings of the RabbitMQ source.
import * as z from 'zod'
import { hostUrls } from '#base/text/host-urls'
import type { LocalAddress, RemoteQueue } from '#contract/client/amqp-gateway'
import { CA_CERTIFICATE, CLIENT_CERTIFICATE, hostListDefects, SERVER_NAME, serverUrl } from '../../sink/server.ts'
import { PAYLOAD_TEMPLATE, TEMPLATE } from '../../sink/template.ts'

const SHORT_STRING_BYTES_MAX = 255
const isShort = (text: string): boolean => Buffer.byteLength(text) <= SHORT_STRING_BYTES_MAX
const SHORT_STRING = z.string().refine(isShort, `expected at most ${SHORT_STRING_BYTES_MAX} bytes`)
const NAME = SHORT_STRING.min(1)

const TARGET_KEYS = ['to_queue', 'to_exchange', 'topic'] as const
/** The settings that have an effect only with another one. */
const NEEDED_KEYS = {
  to_routing_key: 'to_exchange',
  payload: 'topic',
  payload_type: 'topic',
  where: 'topic',
  set: 'topic',
  client_cert: 'client_key',
} as const

export const RABBITMQ_SETTINGS = z
  .strictObject({
    url: serverUrl(['amqp', 'amqps'], 'amqp://user:password@host:5672').describe(
      'The server: amqp://user:${env:CONNECTOR_PASSWORD}@host:5672/vhost, or amqps:// for TLS. Several hosts are tried in turn.',
    ),
    queue: NAME.describe('The remote queue to drain.'),
    to_queue: NAME.optional().describe(
      'Local queue, by default of the same name. Messages keep their exchange, routing key and properties.',
    ),
    to_exchange: NAME.optional().describe('Local exchange to publish to, instead of a queue.'),
    to_routing_key: SHORT_STRING.optional().describe("Routing key for `to_exchange`. By default the message's own."),
    to_vhost: NAME.optional().describe('Local virtual host. By default the one in `url`.'),
    topic: TEMPLATE.optional().describe(
      'Local topic to publish to, instead of a queue: rabbit/${topic}. ${topic} is the routing key with "/" for ".".',
    ),
    payload: PAYLOAD_TEMPLATE.optional().describe('Payload template for `topic`. By default the body is unchanged.'),
    username: z.string().optional().describe('User name, instead of the one in `url`.'),
    password: z.string().optional().describe('Password, instead of the one in `url`: "${env:CONNECTOR_PASSWORD}".'),
    prefetch: z.number().int().min(1).max(10_000).default(256).describe('Maximum unacknowledged messages.'),
    ca: CA_CERTIFICATE,
    server_name: SERVER_NAME,
    ...CLIENT_CERTIFICATE,
  })
  .superRefine((settings, check) => {
    const has = (key: string): boolean => (settings as Readonly<Record<string, unknown>>)[key] !== undefined
    const refuse = (key: string, message: string): void => check.addIssue({ code: 'custom', path: [key], message })
    const [first, second] = TARGET_KEYS.filter(has)
    if (second !== undefined) refuse(second, `cannot be combined with ${first}`)
    if (has('topic') && has('to_vhost')) refuse('to_vhost', 'cannot be combined with topic')
    for (const [key, needed] of Object.entries(NEEDED_KEYS)) if (has(key) && !has(needed)) refuse(key, `needs ${needed}`)
    const problem = urlProblem(settings.url)
    if (problem !== undefined) refuse('url', problem)
    else if ((has('ca') || has('client_cert')) && !settings.url.startsWith('amqps:')) refuse('url', 'certificates need amqps://')
  })
export type Settings = z.output<typeof RABBITMQ_SETTINGS>

/** Never quotes the URL, which may hold a password. */
function urlProblem(text: string): string | undefined {
  const [defect] = hostListDefects(text)
  if (defect !== undefined) return defect.replace('url: ', '')
  const url = new URL(hostUrls(text)[0] as string)
  if (url.search !== '' || url.hash !== '') return 'takes no parameters; in a password write / ? # as %2F %3F %23'
  try {
    for (const part of [url.username, url.password]) decodeURIComponent(part)
    return isShort(vhostOf(url)) ? undefined : `a virtual host has at most ${SHORT_STRING_BYTES_MAX} bytes`
  } catch {
    return 'write % as %25'
  }
}

const vhostOf = ({ pathname }: URL): string => decodeURIComponent(pathname.slice(1)) || '/'

/** One for each host of the URL. Without a user, the login is by certificate if there is one, and as guest otherwise. */
export function remoteQueuesOf(settings: Settings, connectionName: string): readonly RemoteQueue[] {
  const { queue, prefetch, ca, server_name: serverName, client_cert: cert, client_key: key } = settings
  const bytes = (pem: string | undefined): Buffer | undefined => (pem === undefined ? undefined : Buffer.from(pem))
  return hostUrls(settings.url).map((text) => {
    const url = new URL(text)
    const isTls = url.protocol === 'amqps:'
    const tls = isTls ? { ca: bytes(ca), cert: bytes(cert), key: bytes(key), isVerified: true, serverName } : undefined
    const address = { host: url.hostname.replace(/^\[(.*)\]$/, '$1'), port: Number(url.port) || (isTls ? 5671 : 5672), tls }
    const { username = decodeURIComponent(url.username), password = decodeURIComponent(url.password) } = settings
    const guest = cert === undefined ? { username: 'guest', password: password || 'guest' } : undefined
    return { address, vhost: vhostOf(url), queue, login: username === '' ? guest : { username, password }, connectionName, prefetch }
  })
}

export const localAddressOf = (settings: Settings, remote: RemoteQueue): LocalAddress => ({
  vhost: settings.to_vhost ?? remote.vhost,
  kind: settings.to_exchange === undefined ? 'queue' : 'exchange',
  name: settings.to_exchange ?? settings.to_queue ?? remote.queue,
  routingKey: settings.to_routing_key,
})
