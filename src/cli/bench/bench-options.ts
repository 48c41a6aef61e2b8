// SPDX-License-Identifier: Apache-2.0
// Options of `robustmq bench`, and the load that they describe.
import { CONNECTION, qosOf, usageError } from '../message/message-options.ts'
import { type Option, option, type ParsedArgs } from '../options.ts'

export const SCENARIOS = ['conn', 'pub', 'sub', 'latency'] as const
export type Scenario = (typeof SCENARIOS)[number]

export interface Load {
  readonly scenario: Scenario
  readonly clients: number
  /** '%i' stands for the number of a client. */
  readonly topic: string
  readonly qos: number
  readonly size: number
  /** Messages a second of all clients together; Infinity: as many as the broker acknowledges. */
  readonly rate: number
  /** Messages of a client that may wait for their acknowledgement. */
  readonly window: number
  readonly seconds: number
  /** New connections a second. */
  readonly connectRate: number
  readonly isJson: boolean
}

const COUNT = { from: 1, to: 1_000_000 }
const LOAD: readonly Option[] = [
  option('clients', '-c --clients COUNT', 'Connections (default 1000; pub, sub 10; latency 10 pairs)', COUNT),
  option('seconds', '-d --duration SECONDS', 'How long the load lasts (default 10)', { from: 1, to: 1_000_000 }),
  option('topic', '-t --topic TOPIC', '%i stands for the number of a client (default bench/%i; sub bench/#)', 'text'),
  option('qos', '-q --qos QOS', 'Default 1', ['0', '1', '2']),
  option('size', '-s --size BYTES', 'Payload of a message (default 256)', { from: 0, to: 268_000_000 }),
  option('rate', '-r --rate COUNT', 'Messages a second of all clients together (default latency 1000; pub as many as are acknowledged)', {
    from: 1,
    to: 100_000_000,
  }),
  option('window', '--window COUNT', 'Messages of a client that may wait for their acknowledgement (default 100)', {
    from: 1,
    to: 65_535,
  }),
  option('connectRate', '--connect-rate COUNT', 'New connections a second (default 500)', { from: 1, to: 100_000 }),
  option('json', '--json', 'The result as JSON', 'flag'),
]
const TAKEN_OVER = ['host', 'port', 'url', 'username', 'password', 'version', 'keepalive', 'cafile', 'cert', 'key', 'insecure']

export const BENCH_OPTIONS: readonly Option[] = [...LOAD, ...CONNECTION.filter(({ key }) => TAKEN_OVER.includes(key))]

const CLIENTS: Readonly<Record<Scenario, number>> = { conn: 1000, pub: 10, sub: 10, latency: 10 }
const RATES: Readonly<Record<Scenario, number>> = { conn: 0, pub: Number.POSITIVE_INFINITY, sub: 0, latency: 1000 }
/** Of the time in a message. */
const TIME_BYTES = 8

export function loadOf(scenario: Scenario, given: ParsedArgs): Load {
  const size = given.number('size') ?? 256
  if (scenario === 'latency' && size < TIME_BYTES)
    throw usageError(`--size: a message of latency has at least ${TIME_BYTES} bytes, for its time`)
  return {
    scenario,
    clients: given.number('clients') ?? CLIENTS[scenario],
    topic: given.text('topic') ?? (scenario === 'sub' ? 'bench/#' : 'bench/%i'),
    qos: given.has('qos') ? qosOf(given, 'qos') : 1,
    size,
    rate: given.number('rate') ?? RATES[scenario],
    window: given.number('window') ?? 100,
    seconds: given.number('seconds') ?? 10,
    connectRate: given.number('connectRate') ?? 500,
    isJson: given.has('json'),
  }
}
