// SPDX-License-Identifier: Apache-2.0
// The keys of the listener for Kafka clients, and of its topics and consumer groups.
import { isValidFilter } from '../../topic-filter.ts'
import { boolean, duration, integer, section, size, tables, text } from '../key.ts'
import { ADVERTISED, HOST } from '../text/place.ts'

export const KAFKA_TOPIC_NAME = /^(?!\.\.?$)[\w.-]{1,249}$/

/** Section [kafka]. */
export const KAFKA = section('Kafka clients, on the same stored messages. Off until a port is set.', {
  // Where clients connect.
  port: integer({ default: 0, min: 0, max: 65535, text: 'Port for Kafka clients, usually 9092; 0 turns it off.' }),
  tlsPort: integer({ default: 0, min: 0, max: 65535, text: 'Port for Kafka clients with TLS, usually 9093; 0 turns it off. Needs [tls].' }),
  bind: text({ default: '127.0.0.1', ...HOST, text: 'Address of the listeners for Kafka clients. Unless it is set: mqtt.bind.' }),
  advertisedAddress: text({
    default: '',
    ...ADVERTISED,
    text: 'Host, or host:port, at which clients are told to reach this node. Needed behind NAT, as in a container. Empty: an address of this machine.',
  }),
  advertisedTlsAddress: text({
    default: '',
    ...ADVERTISED,
    text: 'Host, or host:port, for clients that come in by tls_port. Empty: the host of advertised_address, with tls_port.',
  }),
  proxyProtocol: boolean({
    default: false,
    text: 'Whether both ports take client addresses from a PROXY protocol header (v1 or v2). Every connection must then come from security.trusted_proxies and send one.',
  }),
  connectionsMax: integer({ default: 10_000, min: 1, max: 1_000_000, text: 'Connections of each of the two ports.' }),
  plainWithoutTls: boolean({
    default: false,
    reload: true,
    text: 'Whether clients of other machines may send passwords and tokens (SASL PLAIN, OAUTHBEARER) without TLS. SCRAM is always offered.',
  }),
  requestBytesMax: size({ default: '100MiB', min: '64KiB', max: '1GiB', text: 'Largest request.' }),

  // Topics.
  autoCreateTopics: boolean({ default: true, reload: true, text: 'Whether a topic is created when a client asks for it and allows that.' }),
  defaultPartitions: integer({ default: 1, min: 1, max: 1000, reload: true, text: 'Partitions of a topic whose creator names no number.' }),
  partitionsMax: integer({
    default: 4096,
    min: 1,
    max: 16_384,
    reload: true,
    text: 'Partitions of all topics in the cluster, views not counted. One that was produced to takes 60 KiB of memory, in a cluster 220 KiB on each node, and some milliseconds of each start and stop.',
  }),
  batchBytesMax: size({
    default: '1025KiB',
    min: '1KiB',
    max: '16MiB',
    reload: true,
    text: 'Largest batch of messages, as its producer has compressed it, in topics without max.message.bytes.',
  }),
  validateCompressed: boolean({
    default: true,
    text: 'Whether compressed batches are decompressed and validated before they are stored. Turning it off saves CPU time, but one corrupt batch then blocks the consumers of its partition.',
  }),

  // Consumer groups.
  initialRebalanceDelay: duration({
    default: '500ms',
    min: '0s',
    max: '1m',
    reload: true,
    text: 'How long a consumer group that was empty waits for further members before it assigns partitions.',
  }),
  sessionTimeoutMin: duration({
    default: '1s',
    min: '10ms',
    max: '1h',
    reload: true,
    text: 'Shortest session timeout that a member of a classic group may ask for.',
  }),
  sessionTimeoutMax: duration({
    default: '30m',
    min: '1s',
    max: '1d',
    reload: true,
    text: 'Longest session timeout that a member of a classic group may ask for.',
  }),
  consumerSessionTimeout: duration({
    default: '45s',
    min: '1s',
    max: '1h',
    reload: true,
    text: 'With group.protocol=consumer: a member that is silent for so long is removed from its group.',
  }),
  consumerHeartbeatInterval: duration({
    default: '2s',
    min: '50ms',
    max: '1m',
    reload: true,
    text: 'With group.protocol=consumer: pause between the heartbeats of a member; a third of the session timeout if that is less.',
  }),
  offsetsRetention: duration({
    default: '7d',
    min: '1m',
    max: '3650d',
    reload: true,
    text: 'How long committed offsets are kept after their group has lost its last member, or has ceased to read their topic.',
  }),
  groupsMax: integer({
    default: 10_000,
    min: 1,
    max: 100_000,
    reload: true,
    text: 'A node that coordinates so many consumer groups creates no more.',
  }),
  groupMembersMax: integer({ default: 2000, min: 1, max: 10_000, reload: true, text: 'Members of one consumer group.' }),
  groupBytesMax: size({
    default: '4MiB',
    min: '64KiB',
    max: '64MiB',
    reload: true,
    text: 'Subscriptions and assignments of all members of one consumer group.',
  }),
  groupsMemoryMax: size({
    default: '256MiB',
    min: '1MiB',
    max: '16GiB',
    reload: true,
    text: 'Members and committed offsets of all consumer groups that a node coordinates. Above it none are added.',
  }),

  topic: tables(
    'Views: Kafka topics that show the stored MQTT messages of a filter. Nothing is copied.',
    {
      name: text({
        example: 'telemetry',
        pattern: KAFKA_TOPIC_NAME,
        expected: '1 to 249 letters, digits, ".", "_" or "-"',
        text: 'Name of the Kafka topic.',
      }),
      filter: text({
        example: 'sensors/+/temp',
        pattern: { test: isValidFilter },
        expected: 'a topic filter: "+" and "#" alone in their level, "#" in the last',
        text: 'MQTT topics whose messages it shows. They are stored, whatever their QoS.',
      }),
    },
    { reload: true },
  ),
})

/** The pause between the heartbeats of a member with group.protocol=consumer. */
export const heartbeatIntervalOf = (kafka: {
  readonly consumerHeartbeatInterval: number
  readonly consumerSessionTimeout: number
}): number => Math.min(kafka.consumerHeartbeatInterval, Math.floor(kafka.consumerSessionTimeout / 3))
