// SPDX-License-Identifier: Apache-2.0
// The keys of the listener for RocketMQ 5 clients, and of its topics, transactions and consumer groups.
import { isValidFilter } from '../../topic-filter.ts'
import { boolean, choice, duration, integer, section, size, tables, text } from '../key.ts'
import { whenLosing, whenLowered, whenSetTo } from '../key-risk.ts'
import { HOST } from '../text/path-and-host.ts'
import { OWNING_TENANT } from './tenant-schema.ts'

/** Long enough for '%DLQ%' and a group name. */
export const ROCKETMQ_TOPIC_NAME = Object.freeze({
  pattern: /^[\w%|.-]{1,260}$/,
  expected: '1 to 260 letters, digits, "%", "|", ".", "_" or "-"',
})

export const ROCKETMQ = section('Access for RocketMQ 5 clients (gRPC). Off until a port is set.', {
  // Listeners.
  port: integer({ default: 0, min: 0, max: 65535, risk: 'access', text: 'Port for RocketMQ clients, usually 8081; 0 turns it off.' }),
  tlsPort: integer({
    default: 0,
    min: 0,
    max: 65535,
    risk: 'access',
    text: 'Port for RocketMQ clients with TLS; 0 turns it off. Needs [tls].',
  }),
  bind: text({
    default: '127.0.0.1',
    ...HOST,
    risk: 'access',
    text: 'Bind address of the RocketMQ listeners. If unset, mqtt.bind applies.',
  }),
  proxyProtocol: boolean({
    default: false,
    risk: whenSetTo(true, 'access-widens', 'trusted proxies can name any client address, on which rules and bans rely'),
    text: 'Whether both ports take client addresses from a PROXY protocol header (v1 or v2). Every connection must then come from security.trusted_proxies and send one.',
  }),
  connectionsMax: integer({ default: 10_000, min: 1, max: 1_000_000, risk: 'none', text: 'Maximum connections per RocketMQ listener.' }),
  plainWithoutTls: boolean({
    default: false,
    reload: true,
    risk: whenSetTo(true, 'access-widens', 'remote clients can send passwords without TLS'),
    text: 'Allow remote clients to send a password as their session token without TLS. Signatures are always accepted.',
  }),

  // Producers.
  messageBytesMax: size({ default: '4MiB', min: '1KiB', max: '16MiB', risk: 'none', text: 'Maximum size of a message body.' }),
  transactionCheckInterval: duration({
    default: '30s',
    min: '1s',
    max: '1h',
    reload: true,
    risk: 'none',
    text: 'How often a producer is asked about a transaction that it has not ended.',
  }),
  transactionTimeout: duration({
    default: '4h',
    min: '1s',
    max: '72h',
    reload: true,
    risk: whenLowered('data-loss', 'undecided half messages are discarded sooner'),
    text: 'An open transaction is rolled back after this time.',
  }),
  transactionsMax: integer({
    default: 10_000,
    min: 1,
    max: 100_000,
    reload: true,
    risk: 'none',
    text: 'Maximum open transactions in the cluster.',
  }),

  // Consumers.
  groupStart: choice({
    default: 'earliest',
    values: ['earliest', 'latest'] as const,
    reload: true,
    risk: whenSetTo('latest', 'backlog-loss', 'a group skips the stored messages of a topic that is new to it'),
    text: 'Where a group starts in a topic that is new to it: at the oldest stored message, or after the newest.',
  }),

  topic: tables(
    'RocketMQ names for MQTT topics. Nothing is copied.',
    {
      name: text({ example: 'telemetry', ...ROCKETMQ_TOPIC_NAME, text: 'Name of the RocketMQ topic.' }),
      filter: text({
        example: 'sensors/+/temp',
        pattern: { test: isValidFilter },
        expected: 'a topic filter: "+" and "#" alone in their level, "#" in the last',
        text: 'MQTT topics behind the name, which are stored regardless of QoS. With wildcards, the RocketMQ topic is read-only.',
      }),
      tenant: OWNING_TENANT,
    },
    { reload: true, risk: whenLosing('backlog-loss', 'the groups of a removed or changed topic lose their place in its messages') },
  ),
})
