// SPDX-License-Identifier: Apache-2.0
// The names, order and chart colours of the protocols and the other entry points.

export const PROTOCOLS = [
  ['mqtt', 'MQTT'],
  ['kafka', 'Kafka'],
  ['amqp', 'AMQP'],
  ['rocketmq', 'RocketMQ'],
] as const

const WITHOUT_CONNECTIONS: ReadonlyMap<string, string> = new Map([
  ['http', 'HTTP'],
  ['connector', 'Connectors'],
])
const LABELS: ReadonlyMap<string, string> = new Map([...PROTOCOLS, ...WITHOUT_CONNECTIONS, ['link', 'Links']])

export const protocolLabel = (name: string): string => LABELS.get(name) ?? name

export const hasConnections = (name: string): boolean => !WITHOUT_CONNECTIONS.has(name)

/** Also the number of the protocol's colour. */
export const protocolRank = (name: string): number => (LABELS.has(name) ? [...LABELS.keys()].indexOf(name) : LABELS.size)

export const inProtocolOrder = (names: Iterable<string>): readonly string[] =>
  [...new Set(names)].sort((a, b) => protocolRank(a) - protocolRank(b))
