// SPDX-License-Identifier: Apache-2.0
// The compatibility table: everything that depends on a version (D-3300). Refusals, format markers and docs/reference/compatibility.md
// derive from it. A version is the highest cluster version that a release supports.

/**
 * How topics are assigned to logs. 'name' hashes every topic's whole name, over the stripes and over the memory logs. 'key' hashes a
 * Sparkplug topic's ordering key instead, and uses one memory log (D-3301).
 */
export type TopicHashing = 'name' | 'key'

export interface Release {
  readonly version: number
  readonly name: string
  /** The data format, which is written once the cluster version has reached `version`. */
  readonly format: number
  /** The versions of the identity file and of a backup that make earlier releases refuse that format (D-2603). */
  readonly identityVersion: number
  readonly backupVersion: number
  /** Set if the release always hashes this way. Otherwise it keeps the hashing that the installation has. */
  readonly topicHashing?: TopicHashing
}

/** Oldest first. The first row also stands for all data without a version, and the last is this program. */
export const RELEASES: readonly [Release, ...Release[]] = [
  { version: 10, name: '0.2.0', format: 9, identityVersion: 1, backupVersion: 2, topicHashing: 'name' },
  { version: 11, name: '0.3.0', format: 10, identityVersion: 2, backupVersion: 3, topicHashing: 'key' },
  { version: 12, name: '0.4.0', format: 11, identityVersion: 3, backupVersion: 4 },
  { version: 13, name: '0.5.0', format: 12, identityVersion: 4, backupVersion: 5 },
]

export interface Change {
  /** The version of the release that made the change. */
  readonly since: number
  /** For the manual, in Markdown. */
  readonly text: string
}

/** What the floor's release would stop at, ignore or undo. A feature is off until the cluster version has reached `since`. */
export const FEATURES = {
  conditionalOpen: { since: 13, text: 'An MQTT CONNECT that commits late cannot replace the session that its client has opened since' },
  willBarrier: { since: 13, text: 'A reconnecting MQTT client waits until every node has delivered its will message' },
  appendRevocation: { since: 13, text: 'Logs refuse the messages that a slow node still has of an MQTT client that has moved' },
  willClaims: { since: 13, text: 'A reconnecting MQTT client waits for a will message that is being published on a `memory` topic' },
  accessBarrier: {
    since: 13,
    text: 'A withdrawal of access waits for the confirmation of every broker. Before that, a broker that cannot confirm gets a second to apply it',
  },
  encryptedSecrets: { since: 13, text: 'Stored secrets are [encrypted](../operate/secrets.md#stored-secrets)' },
  rescue: { since: 13, text: 'A rescue of a Kafka topic or into `$rescued/`, and resuming any rescue on another node or after a restart' },
  refuseSetting: { since: 13, text: 'A runtime override of `security.denied_publish` with `"refuse"`' },
  copiedTopics: { since: 13, text: 'A Kafka topic can be copied with its offsets, as a rescue does' },
  kafkaMirror: { since: 13, text: 'A connector of type `kafka-mirror`' },
  kafka44TopicConfigs: {
    since: 13,
    text: 'The Kafka topic configs `max.decompressed.message.bytes`, `errors.deadletterqueue.group.enable` and `remote.copy.lag.*`',
  },
  pullExceptions: {
    since: 13,
    text: 'A member of a share group or RocketMQ group passes the dead letters that it may not read. Before that, it waits behind them',
  },
  tenantArchives: { since: 13, text: '`archives` and `archived_bytes` of a tenant, and so its archived and external topics' },
  queueArchives: { since: 13, text: 'The AMQP policy key `archive`' },
  memoryQueues: {
    since: 13,
    text: 'New exclusive and non-durable auto-delete queues are [in memory](../protocols/amqp.md#memory-queues), and others can ask for that',
  },
  memoryPartitions: {
    since: 13,
    text: 'The Kafka topic config `robustmq.storage`, which keeps a topic [in memory](../protocols/kafka-memory-topics.md)',
  },
  resourceFiles: { since: 13, text: '[`ctl apply`](../guide/git.md), which records the items that it may prune' },
  tableFormat: { since: 13, text: 'A connector that writes a [typed table](../data/tables.md)' },
  unreadSetting: { since: 13, text: '`unread` in stored topic settings and in runtime overrides' },
} as const satisfies Readonly<Record<string, Change>>

/** What is true of the stored data of an installation that was created before `since`, and that no migration can change. */
export const DATA_FACTS = {
  sparkplugInSharedStripes: {
    since: 11,
    text: 'Earlier messages of Sparkplug topics are in the stripes of all other topics, so new ones go to stripes of their own',
  },
  secretsWereClear: { since: 13, text: 'Backups from before the upgrade was finalized hold the stored secrets in clear text' },
  viewIdsFromSettings: { since: 11, text: 'The topic id of a Kafka view in the configuration file derives from its topic settings' },
} as const satisfies Readonly<Record<string, Change>>

export type Feature = keyof typeof FEATURES
export type DataFact = keyof typeof DATA_FACTS
