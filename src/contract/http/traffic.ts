// SPDX-License-Identifier: Apache-2.0
// Traffic by protocol, as the statistics and the history report it.
import * as z from 'zod'

export const TRAFFIC = z
  .object({
    connections: z.number().describe('Open connections. A Kafka client usually has several.'),
    messagesIn: z.number(),
    messagesOut: z.number(),
    bytesIn: z.number(),
    bytesOut: z.number(),
  })
  .meta({ id: 'ProtocolTraffic' })

export type Traffic = Readonly<z.output<typeof TRAFFIC>>
/** By protocol. The other entry points are 'http' and 'connector'. */
export type TrafficSplit = Readonly<Record<string, Traffic>>

export const TRAFFIC_FIELDS = {
  total: TRAFFIC.describe('The sum of `protocols`.'),
  protocols: z.record(z.string(), TRAFFIC).describe('By protocol. "http" is ingest and the admin API, "connector" the source connectors.'),
}

export const trafficOf = (read: (figure: keyof Traffic) => number): Traffic => ({
  connections: read('connections'),
  messagesIn: read('messagesIn'),
  messagesOut: read('messagesOut'),
  bytesIn: read('bytesIn'),
  bytesOut: read('bytesOut'),
})

export const totalOf = (split: TrafficSplit): Traffic =>
  trafficOf((figure) => Object.values(split).reduce((sum, traffic) => sum + traffic[figure], 0))

export const mapSplit = (split: TrafficSplit, map: (value: number, figure: keyof Traffic, protocol: string) => number): TrafficSplit =>
  Object.fromEntries(Object.entries(split).map(([name, traffic]) => [name, trafficOf((figure) => map(traffic[figure], figure, name))]))

export const addSplits = (one: TrafficSplit, other: TrafficSplit): TrafficSplit =>
  mapSplit({ ...one, ...other }, (_, figure, protocol) => (one[protocol]?.[figure] ?? 0) + (other[protocol]?.[figure] ?? 0))
