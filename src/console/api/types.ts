// SPDX-License-Identifier: Apache-2.0
// Names for the admin API's response types. The globals `AdminApiSchemas` and `AdminApiResponses` are generated from the OpenAPI
// document by `npm run typecheck` (scripts/gen-api-types.mjs).
import type { Schema } from '../docs/open-api.ts'

/** All paginated routes share this envelope. */
export interface PageResponse<T> {
  readonly data: readonly T[]
  readonly meta: AdminApiResponses['GET /clients']['meta']
}

/** An unpaginated list, which may be truncated. */
export interface ListResponse<T> {
  readonly data: readonly T[]
  readonly meta?: Omit<PageResponse<T>['meta'], 'next'>
}

export type Problem = AdminApiSchemas['Problem']

export type Effect = AdminApiSchemas['Effect']
export type Tenant = AdminApiSchemas['Tenant']
export type TenantUsage = AdminApiSchemas['TenantUsage']

// Cluster
export type NodeStatus = AdminApiSchemas['Node']
export type ClusterMember = AdminApiSchemas['Member']
export type RaftGroup = AdminApiSchemas['RaftGroup']
export type Location = AdminApiSchemas['Location']
export type ReplicaMove = AdminApiSchemas['ReplicaMove']
export type ReplicaMoves = AdminApiResponses['GET /replica-moves']
export type MembershipOutcome = AdminApiResponses['DELETE /nodes/{id}']
export type Alarm = AdminApiSchemas['Alarm']
export type Archive = AdminApiSchemas['Archive']
export type UnreadReader = AdminApiSchemas['UnreadReader']
export type Log = AdminApiSchemas['Log']
export type Setting = AdminApiSchemas['Setting']
export type SettingDifference = AdminApiSchemas['SettingDifference']
export type ConfigVersion = AdminApiSchemas['ConfigVersion']
export type AuditEntry = AdminApiSchemas['AuditEntry']
export type Stats = AdminApiSchemas['Stats']
export type ProtocolTraffic = AdminApiSchemas['ProtocolTraffic']
export type History = AdminApiResponses['GET /history']
export type HistoryPoint = AdminApiSchemas['HistoryPoint']
export type Latency = NonNullable<Stats['latency']>['acknowledged']

// Clients
export type Connection = AdminApiSchemas['Connection']
export type ConnectionDetail = AdminApiSchemas['ConnectionDetail']
export type ConnectionTotals = AdminApiSchemas['ConnectionTotals']
export type Client = AdminApiSchemas['Client']
export type SessionBacklog = AdminApiSchemas['SessionBacklog']
export type SessionDetail = AdminApiSchemas['SessionDetail']
export type Subscription = AdminApiSchemas['Subscription']
export type SharedSubscription = AdminApiSchemas['SharedGroup']
export type BrokerEvent = AdminApiSchemas['Event']
export type TracedPacket = AdminApiSchemas['TracedPacket']
export type Finding = AdminApiSchemas['Finding']
export type Diagnosis = AdminApiResponses['GET /diagnosis']
export type Backlog = AdminApiSchemas['Backlog']
export type Backlogs = AdminApiResponses['GET /backlogs']
export type BacklogHistory = AdminApiResponses['GET /backlogs/history']

// Messages
export type KafkaRecord = AdminApiSchemas['KafkaRecord']
export type MessageReader = AdminApiSchemas['MessageReader']
export type Message = AdminApiSchemas['Message']
export type RetainedMessage = AdminApiSchemas['RetainedMessage']
export type DelayedMessage = AdminApiSchemas['DelayedMessage']
export type TopicTreeEntry = AdminApiSchemas['TopicTreeEntry']
export type TopicTreeLevel = AdminApiResponses['GET /topic-tree']
export type TopicSizes = AdminApiSchemas['TopicSizes']
export type MeasuredTopic = AdminApiSchemas['MeasuredTopic']
export type TopicMetrics = AdminApiSchemas['TopicMetrics']
export type TopicSettings = AdminApiSchemas['TopicSettings']
export type TopicExplanation = AdminApiSchemas['TopicExplanation']
export type HeldChange = AdminApiSchemas['HeldChange']
export type UndoOutcome = AdminApiResponses['POST /changes/{id}/undo']
export type SeriesRow = AdminApiSchemas['SeriesRow']
export type SeriesPart = AdminApiResponses['GET /series']
export type MessagePage = AdminApiResponses['GET /messages']
export type ExportedMessage = AdminApiSchemas['ExportedMessage']
export type ExportedRecord = AdminApiSchemas['ExportedRecord']
export type ExportedAmqpMessage = AdminApiSchemas['ExportedAmqpMessage']
export type Payload = Pick<Message, 'payload' | 'payloadEncoding' | 'payloadBytes'>

// Payload schemas
export type SchemaSummary = AdminApiSchemas['SchemaSummary']
export type SchemaVersion = AdminApiSchemas['SchemaVersion']
export type SchemaBinding = SchemaSummary['topics'][number]
export type SchemaDetail = AdminApiResponses['GET /schemas/{name}']
export type ValidationResult = AdminApiResponses['POST /schemas/{name}/check']

// Access control
export type User = AdminApiSchemas['User']
export type Permission = AdminApiSchemas['Permission']
export type TopicPermission = AdminApiSchemas['TopicPermission']
export type Rule = AdminApiSchemas['Rule']
export type ListenerAccess = AdminApiSchemas['ListenerAccess']

export type AccessVerdict = AdminApiSchemas['AccessVerdict']

export type Ban = AdminApiSchemas['Ban']
export type Operator = AdminApiSchemas['Operator']
export type ApiKey = AdminApiSchemas['ApiKey']
export type Role = Operator['role']
export type LoginResponse = AdminApiResponses['POST /login']
export type CreatedApiKey = AdminApiResponses['POST /api-keys']

// Kafka
export type View = AdminApiSchemas['View']
export type KafkaTopic = AdminApiSchemas['KafkaTopic']
export type KafkaPartition = AdminApiSchemas['KafkaPartition']
export type KafkaTopicSetting = AdminApiSchemas['KafkaTopicSetting']
export type KafkaTransaction = AdminApiSchemas['KafkaTransaction']
export type KafkaGroupSummary = AdminApiSchemas['KafkaGroupSummary']
export type KafkaGroup = AdminApiSchemas['KafkaGroup']
export type KafkaGroupOffset = AdminApiSchemas['KafkaGroupOffset']
export type KafkaProduced = AdminApiResponses['POST /kafka/topics/{name}/messages']
export type KafkaAcl = AdminApiSchemas['KafkaAcl']
export type KafkaMember = KafkaGroup['members'][number]

// RocketMQ
export type RocketmqGroupSummary = AdminApiSchemas['RocketmqGroupSummary']
export type RocketmqGroup = AdminApiSchemas['RocketmqGroup']

// AMQP
export type AmqpVhost = AdminApiSchemas['AmqpVhost']
export type AmqpPolicy = AdminApiSchemas['AmqpPolicy']
export type AmqpQueue = AdminApiSchemas['AmqpQueue']
export type AmqpExchange = AdminApiSchemas['AmqpExchange']
export type AmqpBinding = AdminApiSchemas['AmqpBinding']
export type AmqpPublished = AdminApiSchemas['AmqpPublished']
export type AmqpConsumer = AdminApiSchemas['AmqpConsumer']
/** `parseResponse` leaves `properties` as JSON text. */
export type AmqpDeadLetter = Omit<AdminApiSchemas['AmqpDeadLetter'], 'properties'> & { readonly properties: string }
export type AmqpMessage = Omit<AdminApiSchemas['AmqpMessage'], 'properties'> & { readonly properties: string }

// Connectors
export type Connector = AdminApiSchemas['Connector']
export type MirrorPartition = AdminApiSchemas['MirrorPartition']
export type MirrorGroup = AdminApiSchemas['MirrorGroup']
export type DeadLetter = AdminApiSchemas['DeadLetter']
export type Link = AdminApiSchemas['Link']
/** The API declares the settings as arbitrary JSON; they hold JSON Schemas. */
export type ConnectorType = Omit<AdminApiSchemas['ConnectorType'], 'settings' | 'commonSettings'> &
  Readonly<Record<'settings' | 'commonSettings', Schema>>
/** `parseResponse` leaves `result` as JSON text. */
export type Preview = Omit<AdminApiResponses['POST /connector-preview'], 'result'> & { readonly result?: string }
