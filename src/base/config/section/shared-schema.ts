// SPDX-License-Identifier: Apache-2.0
// The keys of [mqtt] on shared subscriptions, $share/GROUP/FILTER.
import { boolean, choice, duration, integer } from '../key.ts'
import { whenSetTo } from '../key-risk.ts'

export const SHARED = {
  sharedAvailable: boolean({
    default: true,
    reload: true,
    risk: whenSetTo(false, 'backlog-loss', 'clients can no longer subscribe to shared subscriptions and their backlogs'),
    text: 'Enable shared subscriptions ($share/GROUP/FILTER). Advertised to MQTT 5 clients.',
  }),
  sharedPolicy: choice({
    default: 'round_robin',
    values: ['round_robin', 'random', 'sticky', 'hash_client_id', 'hash_topic', 'local_first'],
    reload: true,
    risk: 'none',
    text: 'Dispatch policy of shared subscriptions. "sticky" keeps one member while it is connected, the hash policies use the publisher or the topic, and "local_first" prefers members on this node. Members without capacity are skipped. A change affects only groups started afterwards.',
  }),
  sharedRedeliveryAfter: duration({
    default: '10s',
    min: '0s',
    max: '20d',
    never: true,
    reload: true,
    risk: 'none',
    text: 'Delay before the unacknowledged QoS 1 messages of an offline member are redelivered to other members; "never" waits until its session ends. QoS 2 messages are never reassigned.',
  }),
  sharedPersistent: boolean({
    default: false,
    reload: true,
    risk: whenSetTo(false, 'backlog-loss', 'shared subscriptions lose their backlogs with their last member'),
    text: 'Keep the position of every shared subscription across restarts and while it has no members, as if it had a persistent member. An empty group stays until `robustmq ctl shared-subscriptions delete`.',
  }),
  sharedGroupsMax: integer({
    default: 10_000,
    min: 1,
    max: 1_000_000,
    reload: true,
    risk: 'none',
    text: 'Maximum shared subscription groups on this node.',
  }),
} as const
