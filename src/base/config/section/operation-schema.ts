// SPDX-License-Identifier: Apache-2.0
// Operational keys: $SYS topics, events, rate limits, workers and overload protection.
import { boolean, duration, integer, list, section, size } from '../key.ts'
import { when } from '../key-risk.ts'

/** The most that "auto" reserves. */
const AUTO_RESERVE_BYTES = 256 * 1024 * 1024
const reserveOf = (bytes: number): number => (Number.isFinite(bytes) ? bytes : AUTO_RESERVE_BYTES)
const DISK_RESERVE_RAISED = when<number>((before, after) => reserveOf(after) > reserveOf(before))(
  'data-loss',
  'a node with less free space than that deletes its oldest messages, also unread ones',
)

const event = (text: string) => boolean({ default: false, reload: true, risk: 'none', text })

/** Keys of [mqtt]. */
export const MQTT_OPERATION = {
  sysInterval: duration({
    default: '60s',
    min: '0s',
    max: '1d',
    seconds: true,
    reload: true,
    risk: 'none',
    text: 'Publish interval of $SYS/brokers/NODE and $SYS/broker while they have subscribers; 0 turns them off.',
  }),
  maxMessageRate: integer({
    default: 0,
    min: 0,
    max: 10_000_000,
    reload: true,
    risk: 'none',
    text: 'Maximum publishes per second per client, enforced by backpressure; 0 for no limit.',
  }),
  maxByteRate: size({
    default: '0',
    min: '0',
    max: '100GiB',
    reload: true,
    risk: 'none',
    text: 'Maximum inbound bytes per second per client; 0 for no limit.',
  }),
  maxConnectRate: integer({
    default: 1000,
    min: 0,
    max: 1_000_000,
    reload: true,
    risk: 'none',
    text: 'Maximum new connections per second. Excess connections wait up to 5s. 0 for no limit.',
  }),
  connectionsPerIpMax: integer({
    default: 0,
    min: 0,
    max: 10_000_000,
    reload: true,
    risk: 'none',
    text: 'Maximum connections per IP address; 0 for no limit.',
  }),
  subscribeFiltersMax: integer({
    default: 100_000,
    min: 1,
    max: 100_000,
    reload: true,
    risk: 'none',
    text: 'Maximum filters per SUBSCRIBE packet; the excess is rejected. More than 100000 closes the connection.',
  }),
  subscriptionsTotalMax: integer({
    default: 1_000_000,
    min: 1,
    max: 100_000_000,
    reload: true,
    risk: 'none',
    text: 'Maximum non-shared subscriptions across the connected sessions of this node.',
  }),
  writeStallTimeout: duration({
    default: '60s',
    min: '1s',
    max: '1d',
    reload: true,
    risk: 'none',
    text: 'A client with more than 1 MiB of queued output is disconnected after reading nothing for this long. Its session keeps its stored messages.',
  }),
  slowSubscriptions: section(
    'The slowest subscribers, by the time from publication to acknowledgement: $SYS/brokers/NODE/subscriptions/slow.',
    {
      threshold: duration({
        default: '500ms',
        min: '1ms',
        max: '1d',
        reload: true,
        risk: 'none',
        text: 'Latency at which a subscriber counts as slow.',
      }),
      countMax: integer({
        default: 10,
        min: 0,
        max: 1000,
        reload: true,
        risk: 'none',
        text: 'Maximum client and topic pairs tracked; 0 turns it off.',
      }),
      expiry: duration({ default: '5m', min: '1s', max: '1d', reload: true, risk: 'none', text: 'How long an entry stays in the list.' }),
    },
  ),
  events: section('Events, published as JSON to $SYS/events/KIND.', {
    clientConnected: event('A client was accepted: $SYS/events/client_connected.'),
    clientDisconnected: event('A connection ended, and why: $SYS/events/client_disconnected.'),
    sessionSubscribed: event('A filter was subscribed to: $SYS/events/session_subscribed.'),
    sessionUnsubscribed: event('A filter was unsubscribed from: $SYS/events/session_unsubscribed.'),
    messageDropped: event('Messages for a subscriber were dropped: $SYS/events/message_dropped.'),
    sessionExpired: event('An offline session expired: $SYS/events/session_expired.'),
    sessionTakenOver: event('A new connection took over a connected session: $SYS/events/session_taken_over.'),
    alarmRaised: event('An alarm of the node was raised: $SYS/events/alarm_raised.'),
    alarmCleared: event('An alarm was cleared: $SYS/events/alarm_cleared.'),
    rateMax: integer({
      default: 100,
      min: 1,
      max: 100_000,
      reload: true,
      risk: 'none',
      text: 'Maximum events per second of each kind. The next event reports how many were suppressed.',
    }),
  }),
}

/** More workers would cost memory without adding throughput. */
const WORKERS_MAX = 64

export const BROKER = section('How a node serves its clients.', {
  workers: integer({
    default: 1,
    min: 1,
    max: WORKERS_MAX,
    risk: 'none',
    text: 'Number of processes that serve clients. With 1, the node process serves them. With more, it starts that many workers, which use grpc_port + 1, + 2 and so on at node_ip. The machine should have more cores than workers.',
  }),
  coalesce: boolean({
    default: true,
    reload: true,
    risk: 'none',
    text: 'Under steady traffic from many MQTT clients, waits up to 1 ms between event-loop turns, so that messages share batches, fsyncs and socket writes. In a cluster, stored messages also wait up to 8 ms for a shared commit. Turn it off for the lowest latency, at a higher CPU cost on this node and its peers.',
  }),
})

export const LIMITS = section(
  'Limits on publishers of every protocol. At a resource threshold, publishers get backpressure. Consumers continue, and the node recovers automatically.',
  {
    diskFreeMin: size({
      default: 'auto',
      min: '0',
      max: '1024TiB',
      auto: true,
      reload: true,
      risk: DISK_RESERVE_RAISED,
      text: 'Free space under data_path below which publishers are paused. Before that, the node deletes the messages that no durable reader needs; 0 turns both off. "auto": 1/8 of the disk or what a RocksDB compaction needs, at most 256MiB.',
    }),
    diskQueueMax: size({
      default: 'auto',
      min: '0',
      max: '1024TiB',
      auto: true,
      reload: true,
      risk: 'none',
      text: 'Size of the AMQP queue messages on this node above which publishers to queues are blocked; 0 turns the limit off. "auto": half of the disk.',
    }),
    memoryHigh: size({
      default: 'auto',
      min: '0',
      max: '1024TiB',
      auto: true,
      reload: true,
      risk: 'none',
      text: 'Memory use above which publishers are paused; 0 turns it off. "auto": 80% of the machine or container, capped at the heap limit.',
    }),
    clientMessageRate: integer({
      default: 0,
      min: 0,
      max: 10_000_000,
      reload: true,
      risk: 'none',
      text: 'Maximum messages per second from each client connection; 0 for no limit. For MQTT, the lower of this and mqtt.max_message_rate applies.',
    }),
    clientByteRate: size({
      default: '0',
      min: '0',
      max: '1024TiB',
      reload: true,
      risk: 'none',
      text: 'Maximum bytes per second from each client connection; 0 for no limit. For MQTT, the lower of this and mqtt.max_byte_rate applies.',
    }),
    payloadBytesMax: size({
      default: '0',
      min: '0',
      max: '1GiB',
      reload: true,
      risk: 'none',
      text: 'Maximum uncompressed payload of one message, from any protocol, HTTP or a source connector; 0 leaves only the size limit of each protocol.',
    }),
  },
)

/** Section [security.flapping]. */
export const FLAPPING = section('Temporarily bans clients that reconnect too often.', {
  enable: boolean({ default: false, reload: true, risk: 'none', text: 'Enable flapping detection.' }),
  protocols: list({
    default: ['mqtt'],
    values: ['mqtt', 'kafka', 'amqp', 'rocketmq'],
    reload: true,
    risk: 'none',
    text: 'Protocols whose connects are counted. Outside MQTT, where clients often share an id, a client is its user, id and address together.',
  }),
  maxConnects: integer({
    default: 15,
    min: 1,
    max: 1_000_000,
    reload: true,
    risk: 'none',
    text: 'Maximum connects per client id within the window.',
  }),
  maxConnectsPerIp: integer({
    default: 0,
    min: 0,
    max: 10_000_000,
    reload: true,
    risk: 'none',
    text: 'Maximum connects per IP address, which many clients may share, within the window; 0 for no limit.',
  }),
  window: duration({ default: '1m', min: '1s', max: '1d', reload: true, risk: 'none', text: 'Period over which connects are counted.' }),
  banTime: duration({
    default: '5m',
    min: '1s',
    max: '30d',
    reload: true,
    risk: 'none',
    text: 'Ban duration. Banned clients get reason code 0x8A, or return code 5 in MQTT 3.',
  }),
})
