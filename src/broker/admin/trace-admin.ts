// SPDX-License-Identifier: Apache-2.0
// The admin route that streams packet traces.
import * as z from 'zod'
import { LiveFeed } from '#base/async/live-feed'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import { isValidFilter } from '#base/topic-filter'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type ApiRoute, NODE_QUERY, RequestProblem, TIME, tenantEventRoute } from '#contract/http/route'
import {
  type PacketTraces,
  TAPPED_PROTOCOL,
  type Trace,
  type TracedConnection,
  type TracedPacket,
  type TraceTarget,
} from '../trace/packet-traces.ts'
import { PAYLOAD, payloadIn } from './payload-admin.ts'

/** Packets buffered for a slow reader. */
const WAITING_MAX = 1_000
/** Each stream occupies an admin connection. */
const TRACES_MAX = 8
const MINUTES_MAX = 60
const MINUTE_MS = 60_000

const PACKET = z
  .object({
    time: TIME,
    lost: z.number().int().optional().describe('Packets dropped because the stream was read too slowly. No packet fields are set then.'),
    silentNode: z
      .number()
      .int()
      .optional()
      .describe('This node does not answer: packets of its clients are missing until it does. No packet fields are set then.'),
    node: z.number().int().optional().describe('Node whose broker serves the client.'),
    protocol: z.string().optional().describe('Absent for MQTT.'),
    direction: z.enum(['in', 'out']).optional().describe('"in": from the client; "out": to the client.'),
    clientId: z.string().optional().describe('Absent until the client has sent one.'),
    address: z.string().optional().describe('Host and port that the client connects from.'),
    packet: z.string().optional().describe('The packet, request or method, such as PUBLISH, Fetch or basic.ack.'),
    detail: z.string().optional().describe('Other fields of a Kafka, AMQP or RocketMQ packet, for people to read.'),
    bytes: z.number().int().optional().describe('Size of the packet.'),
    topic: z.string().optional().describe('For AMQP, the routing key.'),
    qos: z.number().int().optional(),
    retain: z.boolean().optional(),
    duplicate: z.boolean().optional().describe('Sent again.'),
    packetId: z.number().int().optional().describe('For Kafka, the correlation id.'),
    reasonCode: z.number().int().optional(),
    reasonCodes: z.array(z.number().int()).optional(),
    filters: z.array(z.string()).optional(),
    payload: PAYLOAD.payload.optional().describe('Its first 100 bytes, as `payloadEncoding` says.'),
    payloadEncoding: PAYLOAD.payloadEncoding.optional(),
    payloadBytes: z.number().int().optional(),
  })
  .meta({ id: 'TracedPacket' })

type Shown = z.input<typeof PACKET>

interface Wanted extends TraceTarget {
  readonly minutes: number
}

type Connections = () => readonly TracedConnection[]

export function traceRoute(
  nodes: ClusterQueries,
  traces: PacketTraces,
  connections: Connections,
  clock: Clock,
  protocols: readonly string[],
): () => ApiRoute {
  const now = (): string => formatRfc3339(clock.realtime())
  const lost = (count: number): Shown => ({ time: now(), lost: count })
  const follow = nodes.shareFeed('trace', {
    open: async (wanted: Wanted) => feedOf(nodes.self, traces, connections(), wanted, clock, lost),
    lost,
    silent: (node): Shown => ({ time: now(), silentNode: node }),
  })
  return () =>
    tenantEventRoute(
      {
        method: 'get',
        path: '/trace',
        tag: 'Events',
        summary: 'Trace the packets of a client, address or topic; credentials and will messages are omitted',
        role: 'operator',
        query: z.object({
          clientId: z
            .string()
            .min(1)
            .optional()
            .meta({ examples: ['CLIENT-ID'] }),
          address: z.string().min(1).optional().describe('Host that clients connect from, or host and port of one connection.'),
          topic: z
            .string()
            .refine(isValidFilter, 'expected a topic filter')
            .optional()
            .describe('Only messages whose topic, routing key, exchange or queue matches; alone, of all clients.'),
          protocol: z.enum(protocols).optional().describe('Only clients of this protocol.'),
          minutes: z.coerce.number().int().min(1).max(MINUTES_MAX).default(5).describe('When the trace expires.'),
          ...NODE_QUERY,
        }),
        reply: PACKET,
        failures: [ERROR_CODES.quotaExceeded],
      },
      async ({ query: { node, minutes, ...target } }) => {
        if (Object.values(target).every((value) => value === undefined))
          throw new RequestProblem([{ field: 'query', message: 'expected a clientId, an address, a topic or a protocol' }])
        return follow({ minutes, ...target }, node)
      },
    )
}

/** The packets of clients of this node. */
function feedOf(
  node: number,
  traces: PacketTraces,
  connections: readonly TracedConnection[],
  { minutes, ...target }: Wanted,
  clock: Clock,
  lost: (count: number) => Shown,
): LiveFeed<TracedPacket, Shown> {
  if (traces.size >= TRACES_MAX) throw new PlatformError(ERROR_CODES.quotaExceeded, `${TRACES_MAX} traces are running on this node already`)
  const feed = new LiveFeed<TracedPacket, Shown>({
    sizeMax: WAITING_MAX,
    show: (packet) => shownOf(packet, node),
    showLost: lost,
    closed: () => {
      timer.cancel()
      traces.close(trace)
    },
  })
  const trace: Trace = { target, see: (packet) => feed.push(packet) }
  const timer = clock.after(minutes * MINUTE_MS, () => {
    traces.close(trace)
    feed.end()
  })
  traces.open(trace, connections)
  return feed
}

const shownOf = (
  {
    timeMs,
    direction,
    client,
    remote,
    type,
    payload,
    payloadBytes,
    topicAlias: _,
    clientId: __,
    aliases: ___,
    protocol,
    ...rest
  }: TracedPacket,
  node: number,
): Shown => ({
  time: formatRfc3339(timeMs),
  node,
  ...(protocol !== TAPPED_PROTOCOL && { protocol }),
  direction,
  clientId: client,
  address: remote,
  packet: type,
  ...rest,
  reasonCodes: rest.reasonCodes?.slice(),
  filters: rest.filters?.slice(),
  ...(payload !== undefined && payloadIn('auto', payload, payloadBytes)),
})
