// SPDX-License-Identifier: Apache-2.0
// The options of `robustmq bench` and the workload that they describe.
import { CONNECTION, qosOf, usageError } from '../message/message-options.ts'
import { type Option, option, type ParsedArgs } from '../options.ts'

export const SCENARIOS = ['conn', 'pub', 'sub', 'latency'] as const
export type Scenario = (typeof SCENARIOS)[number]

export interface Workload {
  readonly scenario: Scenario
  readonly clients: number
  /** '%i' is replaced with the client's index. */
  readonly topic: string
  readonly qos: number
  readonly size: number
  /** Total messages per second; Infinity publishes as fast as the broker acknowledges. */
  readonly rate: number
  /** Maximum in-flight messages per client. */
  readonly window: number
  readonly seconds: number
  /** New connections per second. */
  readonly connectRate: number
  readonly isJson: boolean
}

const COUNT = { from: 1, to: 1_000_000 }
const LOAD: readonly Option[] = [
  option('clients', '-c --clients COUNT', 'Connections (default 1000; pub, sub 10; latency 10 pairs)', COUNT),
  option('seconds', '-d --duration SECONDS', 'Duration of the run (default 10)', { from: 1, to: 1_000_000 }),
  option('topic', '-t --topic TOPIC', 'Topic; %i is the client index (default bench/%i; sub bench/#)', 'text'),
  option('qos', '-q --qos QOS', 'Default 1', ['0', '1', '2']),
  option('size', '-s --size BYTES', 'Payload size (default 256)', { from: 0, to: 268_000_000 }),
  option('rate', '-r --rate COUNT', 'Total messages per second (default 1000 for latency, unlimited for pub)', {
    from: 1,
    to: 100_000_000,
  }),
  option('window', '--window COUNT', 'Maximum in-flight messages per client (default 100)', {
    from: 1,
    to: 65_535,
  }),
  option('connectRate', '--connect-rate COUNT', 'New connections per second (default 500)', { from: 1, to: 100_000 }),
  option('json', '--json', 'Print the result as JSON', 'flag'),
]
const CONNECTION_KEYS = ['host', 'port', 'url', 'username', 'password', 'version', 'keepalive', 'cafile', 'cert', 'key', 'insecure']

export const BENCH_OPTIONS: readonly Option[] = [...LOAD, ...CONNECTION.filter(({ key }) => CONNECTION_KEYS.includes(key))]

const CLIENTS: Readonly<Record<Scenario, number>> = { conn: 1000, pub: 10, sub: 10, latency: 10 }
const RATES: Readonly<Record<Scenario, number>> = { conn: 0, pub: Number.POSITIVE_INFINITY, sub: 0, latency: 1000 }
/** Size of the send timestamp at the start of a payload. */
const TIME_BYTES = 8

export function workloadOf(scenario: Scenario, args: ParsedArgs): Workload {
  const size = args.number('size') ?? 256
  if (scenario === 'latency' && size < TIME_BYTES)
    throw usageError(`--size: the latency scenario needs at least ${TIME_BYTES} bytes for the timestamp`)
  return {
    scenario,
    clients: args.number('clients') ?? CLIENTS[scenario],
    topic: args.text('topic') ?? (scenario === 'sub' ? 'bench/#' : 'bench/%i'),
    qos: args.has('qos') ? qosOf(args, 'qos') : 1,
    size,
    rate: args.number('rate') ?? RATES[scenario],
    window: args.number('window') ?? 100,
    seconds: args.number('seconds') ?? 10,
    connectRate: args.number('connectRate') ?? 500,
    isJson: args.has('json'),
  }
}
