// SPDX-License-Identifier: Apache-2.0
// The keys of the listener for Kafka clients, and of its topics and consumer groups.
import { isValidFilter } from '../../topic-filter.ts'
import { boolean, choice, duration, integer, section, size, tables, text, texts } from '../key.ts'
import { whenLosing, whenLowered, whenSetTo } from '../key-risk.ts'
import { ADVERTISED, HOST } from '../text/path-and-host.ts'
import { KAFKA_LISTENERS } from './listener-schema.ts'
import { OWNING_TENANT } from './tenant-schema.ts'

export const KAFKA_TOPIC_NAME = /^(?!\.\.?$)[\w.-]{1,249}$/

export const KAFKA = section('Kafka protocol access to the stored messages. Off until a port or a listener is set.', {
  // Listeners.
  port: integer({ default: 0, min: 0, max: 65535, risk: 'access', text: 'Port for Kafka clients, usually 9092; 0 turns it off.' }),
  tlsPort: integer({
    default: 0,
    min: 0,
    max: 65535,
    risk: 'access',
    text: 'Port for Kafka clients with TLS, usually 9093; 0 turns it off. Needs [tls].',
  }),
  bind: text({ default: '127.0.0.1', ...HOST, risk: 'access', text: 'Bind address of the Kafka listeners. If unset, mqtt.bind applies.' }),
  advertisedAddress: text({
    default: '',
    ...ADVERTISED,
    risk: 'none',
    text: 'Host or host:port advertised on port. Needed behind NAT, as in a container. Empty: an address of this machine.',
  }),
  advertisedTlsAddress: text({
    default: '',
    ...ADVERTISED,
    risk: 'none',
    text: 'Host or host:port advertised on tls_port. Empty: the host of advertised_address, with tls_port.',
  }),
  workerPortStep: integer({
    default: 0,
    min: 0,
    max: 32767,
    risk: 'none',
    text: 'Makes each of broker.workers a Kafka broker. Worker n adds n times this step to the port and the advertised port of every listener, and clients must be able to reach it there. With 0, the main process serves all Kafka clients.',
  }),
  proxyProtocol: boolean({
    default: false,
    risk: whenSetTo(true, 'access-widens', 'trusted proxies can name any client address, on which rules and bans rely'),
    text: 'Whether the Kafka listeners take client addresses from a PROXY protocol header (v1 or v2). Every connection must then come from security.trusted_proxies and send one.',
  }),
  connectionsMax: integer({ default: 10_000, min: 1, max: 1_000_000, risk: 'none', text: 'Maximum connections per Kafka listener.' }),
  plainWithoutTls: boolean({
    default: false,
    reload: true,
    risk: whenSetTo(true, 'access-widens', 'remote clients can send passwords without TLS'),
    text: 'Allow remote clients to use SASL PLAIN and OAUTHBEARER without TLS. SCRAM is always offered.',
  }),
  clusterAdmins: texts({
    default: [],
    pattern: /^(?!User:|\*$).{1,1024}$/su,
    expected: 'a user name, without "User:" and other than "*"',
    reload: true,
    risk: 'access',
    text: 'Users who may change ACLs, users and quotas through the Kafka protocol. "ANONYMOUS" stands for every client that does not log in, and "acme+ann" for a user of the tenant acme.',
  }),
  requestBytesMax: size({ default: '100MiB', min: '64KiB', max: '1GiB', risk: 'none', text: 'Maximum request size.' }),

  // Topics.
  autoCreateTopics: boolean({
    default: true,
    reload: true,
    risk: whenSetTo(true, 'access-widens', 'producers can create topics'),
    text: 'Create unknown topics automatically when the client allows it.',
  }),
  defaultPartitions: integer({ default: 1, min: 1, max: 1000, reload: true, risk: 'none', text: 'Default partition count of new topics.' }),
  partitionsMax: integer({
    default: 10_000,
    min: 1,
    max: 100_000,
    reload: true,
    risk: 'none',
    text: 'Maximum partitions in the cluster, excluding views and shared partitions. Each replica of a partition with messages takes about 70 KB of memory and a few milliseconds at startup and shutdown.',
  }),
  defaultModel: choice({
    default: 'independent',
    values: ['independent', 'shared'],
    reload: true,
    risk: 'none',
    text: 'Model of new topics without the config robustmq.model. "independent": each partition has a log. "shared": partitions share a few logs, which allows a million but excludes transactions and share groups. Compacted, archived and external topics stay independent.',
  }),
  sharedPartitionsMax: integer({
    default: 1_000_000,
    min: 1,
    max: 10_000_000,
    reload: true,
    risk: 'none',
    text: 'Maximum shared partitions in the cluster. Each replica of one with messages takes about 200 bytes of memory.',
  }),
  batchBytesMax: size({
    default: '1025KiB',
    min: '1KiB',
    max: '64MiB',
    reload: true,
    risk: 'none',
    text: 'Maximum record batch size after compression, for topics without max.message.bytes.',
  }),
  validateCompressed: boolean({
    default: true,
    risk: whenSetTo(false, 'validation-ends', 'corrupt compressed batches are stored'),
    text: 'Whether compressed batches are decompressed and validated before they are stored. Turning it off saves CPU time, but one corrupt batch then blocks the consumers of its partition.',
  }),
  strictTopicConfigs: boolean({
    default: false,
    reload: true,
    risk: 'none',
    text: 'Refuse the topic configs that only tune Apache Kafka, such as compression.type, instead of warning that they have no effect.',
  }),

  // Transactions.
  transactionTimeoutMax: duration({
    default: '1h',
    min: '1s',
    max: '7d',
    reload: true,
    risk: 'none',
    text: 'Longest transaction.timeout.ms that a producer may ask for. An open transaction delays the read-committed consumers of its partitions.',
  }),
  transactionalIdExpiry: duration({
    default: '7d',
    min: '1m',
    max: '3650d',
    reload: true,
    risk: whenLowered('data-loss', 'idle transactional ids are forgotten sooner'),
    text: 'How long an unused transactional id is remembered.',
  }),
  transactionalIdsMax: integer({
    default: 100_000,
    min: 1,
    max: 2_000_000,
    reload: true,
    risk: 'none',
    text: 'Maximum transactional ids per coordinator node, including unused ones that have not expired.',
  }),
  openTransactionsMax: integer({
    default: 10_000,
    min: 1,
    max: 100_000,
    reload: true,
    risk: 'none',
    text: 'Maximum open transactions per coordinator node.',
  }),

  // Consumer groups.
  initialRebalanceDelay: duration({
    default: '500ms',
    min: '0s',
    max: '1m',
    reload: true,
    risk: 'none',
    text: 'How long a consumer group that was empty waits for further members before it assigns partitions.',
  }),
  sessionTimeoutMin: duration({
    default: '1s',
    min: '10ms',
    max: '1h',
    reload: true,
    risk: 'none',
    text: 'Shortest session timeout that a member of a classic group may ask for.',
  }),
  sessionTimeoutMax: duration({
    default: '30m',
    min: '1s',
    max: '1d',
    reload: true,
    risk: 'none',
    text: 'Longest session timeout that a member of a classic group may ask for.',
  }),
  consumerSessionTimeout: duration({
    default: '45s',
    min: '1s',
    max: '1h',
    reload: true,
    risk: 'none',
    text: 'Session timeout for members with group.protocol=consumer.',
  }),
  consumerHeartbeatInterval: duration({
    default: '2s',
    min: '50ms',
    max: '1m',
    reload: true,
    risk: 'none',
    text: 'Heartbeat interval for members with group.protocol=consumer, capped at a third of the session timeout.',
  }),
  offsetsRetention: duration({
    default: '3650d',
    min: '1m',
    max: '3650d',
    reload: true,
    risk: whenLowered('backlog-loss', 'idle groups lose their offsets sooner'),
    text: 'Retention of committed offsets after their group becomes empty or unsubscribes from the topic.',
  }),
  groupsMax: integer({
    default: 10_000,
    min: 1,
    max: 100_000,
    reload: true,
    risk: 'none',
    text: 'Maximum consumer groups per coordinator node.',
  }),
  shareSessionsMax: integer({
    default: 2000,
    min: 1,
    max: 100_000,
    reload: true,
    risk: 'none',
    text: 'Maximum share sessions per node. A share consumer has one on each broker that it fetches from.',
  }),
  groupMembersMax: integer({ default: 2000, min: 1, max: 10_000, reload: true, risk: 'none', text: 'Maximum members per consumer group.' }),
  groupBytesMax: size({
    default: '4MiB',
    min: '64KiB',
    max: '64MiB',
    reload: true,
    risk: 'none',
    text: 'Maximum total size of the subscriptions and assignments in one consumer group.',
  }),
  groupsMemoryMax: size({
    default: '256MiB',
    min: '1MiB',
    max: '16GiB',
    reload: true,
    risk: 'none',
    text: 'Memory limit for group members and committed offsets per coordinator node. New ones are rejected above it.',
  }),

  listener: KAFKA_LISTENERS,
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
        text: 'MQTT topics in the view. Their messages are stored regardless of QoS.',
      }),
      tenant: OWNING_TENANT,
    },
    { reload: true, risk: whenLosing('backlog-loss', 'the groups of a removed or changed view lose their place in its messages') },
  ),
})

/** The effective heartbeat interval for group.protocol=consumer. */
export const heartbeatIntervalOf = (kafka: {
  readonly consumerHeartbeatInterval: number
  readonly consumerSessionTimeout: number
}): number => Math.min(kafka.consumerHeartbeatInterval, Math.floor(kafka.consumerSessionTimeout / 3))
