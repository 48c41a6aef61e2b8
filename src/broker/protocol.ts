// SPDX-License-Identifier: Apache-2.0
// The contract between the broker and a client protocol. src/protocol/README.md describes how to add one.

import type { Component } from '#base/component'
import type { ListenerSettings } from '#base/config/listener'
import type { Config } from '#base/config/schema'
import type { TopicRow } from '#base/config/topic-table'
import type { Channel, ChannelHandler } from '#base/port/network'
import type { ChangeHolder } from '#contract/change/held-change'
import type { AmqpGateway } from '#contract/client/amqp-gateway'
import type { Locator } from '#contract/client/cluster/replica-directory'
import type { EngineClient } from '#contract/client/engine-client'
import type { MirrorGateway } from '#contract/client/kafka-mirror'
import type { WithRecords } from '#contract/client/message-client'
import type { ReaderSource } from '#contract/client/message-readers'
import type { MetaClient } from '#contract/client/meta-client'
import type { PackedFormat } from '#contract/client/partition-client'
import type { RescueKind } from '#contract/client/rescue'
import type { CachingHoldSink } from '#contract/client/retention-holds'
import type { TransactionBarrier } from '#contract/client/transaction-barrier'
import type { ManagementApi } from '#contract/http/management'
import type { RouteSource } from '#contract/http/route'
import type { PartitionedTopic, TopicPolicy } from '#contract/topic/topic-policy'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { View } from '#messaging'
import type { BrokerDeps, SessionCounts, SharedServices } from './compose.ts'
import type { ClientInspector } from './connection/client-inspector.ts'
import type { ClientConnection } from './connection/connection-registry.ts'
import type { HandOvers } from './connection/hand-over.ts'
import type { SessionAccesses } from './diagnosis/delivery-check.ts'
import type { LinkServer } from './link/link-client.ts'
import type { ListenerTraffic } from './listener/listener-traffic.ts'
import type { Limit } from './metric/operation-metrics.ts'
import type { NodeResources } from './node-resources.ts'
import type { AccessChecker } from './security/access-checker.ts'
import type { AccessPreviews } from './security/access-previews.ts'
import type { ManagedSecurity } from './security/managed-security.ts'
import type { PermissionService } from './security/permission-service.ts'
import type { UserService } from './security/user-service.ts'
import type { SampledSessions } from './service/slow-deliveries.ts'
import type { SessionExpiry } from './service/stored-sessions.ts'
import type { TracedConnection } from './trace/packet-traces.ts'

/** What the broker supplies to each protocol. */
export interface BrokerServices extends BrokerDeps {
  /** The current configuration, which a reload replaces. */
  readonly config: () => Config
  readonly shared: SharedServices
  readonly node: Pick<NodeResources, 'singleton' | 'acceptors' | 'watermarks'>
  /** The users, ACL rules and bans that are stored in the cluster, for a protocol's admin requests. */
  readonly managedSecurity: ManagedSecurity
  readonly users: UserService
  /** RabbitMQ's permissions, by virtual host and user. */
  readonly permissions: PermissionService
  readonly accessPreviews: AccessPreviews
  /** Serves the edges that connect to a WebSocket listener. Undefined on a node that is no hub. */
  readonly linkServer: () => LinkServer | undefined
  /** Passes on the connections of other tenants. Only the broker of `default` has it. */
  readonly handOvers: HandOvers | undefined
}

/** Runs on every node that has logs, even one without listeners: stored state needs its protocol for expiry, retention and reading. */
export type ProtocolFactory = (services: BrokerServices) => Protocol

export interface Protocol {
  /** The value of `protocol` in metrics and in the admin API. */
  readonly name: string
  /** Started in order before the listeners open, and stopped in reverse after the last connection has closed. */
  readonly components: readonly Component[]
  readonly routes: readonly RouteSource[]
  /** The HTTP API of the protocol's original broker. Undefined when this process does not serve it. */
  readonly management?: ManagementApi | undefined
  /** Undefined when this process accepts no clients of the protocol. */
  readonly frontend: Frontend | undefined
  /**
   * Present when clients hold sessions that this broker's incarnation owns. Such clients are evicted when the broker is fenced or loses the
   * metadata, and are drained gradually at shutdown, because each one reopens its session elsewhere.
   */
  readonly sessions?: SessionCounts
  /** Present in the one protocol whose sessions the metadata stores. */
  readonly sessionAdmin?: SessionAdmin
  /** Describes and diagnoses the clients of any other protocol for operators. */
  readonly inspector?: ClientInspector
  /** Answers `ctl access check`, and lets previews compare the protocol's decisions. */
  readonly accessChecker?: AccessChecker
  /** Finds the logs behind a name of the protocol. Absent if its names are MQTT topics. */
  readonly locate?: Locator
  /** Says how far the protocol's groups or queues are with a message. Sessions are covered by `sessionAdmin`. */
  readonly readers?: ReaderSource
  /** Decodes the batches that the protocol stores in its own wire format. A node has one decoder, for the `logs` of all tenants. */
  readonly recordFormat?: (logs: Pick<EngineClient, 'describe'>) => PackedFormat
  /** Shows operators the fields that `recordFormat` leaves out. */
  readonly withRecords?: WithRecords
  /** Lets source connectors consume another AMQP server and store into the local queues. */
  readonly amqpGateway?: AmqpGateway
  /** Lets a connector copy the topics of another Kafka cluster with their offsets. */
  readonly mirrorGateway?: MirrorGateway
  /** Brings back one of the protocol's objects from a backup. */
  readonly rescue?: () => RescueKind
  /** Pauses the protocol's transactions, which span logs, for a backup. */
  readonly transactionBarrier?: TransactionBarrier
  /** Called with the topic settings at startup and after every change. */
  setTopics?(topics: TopicResolver): void
  /** Says why run-time topic settings cannot apply to one of the protocol's topics. `policy` includes them. */
  validateTopic?(table: TopicRow, policy: TopicPolicy): string | undefined
  /** The protocol's topics that have partitions and retention settings of their own. */
  partitionedTopics?(): readonly PartitionedTopic[]
  /** Holds the side effects of changes to those settings. */
  readonly changeHolder?: ChangeHolder
  /** The topics that the protocol's groups read log by log, as they read a view. */
  implicitViews?(): readonly View[]
  /** The archives that the protocol's own settings name, such as queue policies. */
  namedArchives?(): readonly string[]
  /** Warns that the protocol's own topic of this name does not get what other protocols publish to it. */
  publishAdviceOf?(topic: string): string | undefined
  /** Reports the records that consumers still need, so that retention keeps them. */
  reportRetentionHolds?(sink: CachingHoldSink): Promise<void>
}

/** What the session routes need from the protocol that owns the sessions. */
export interface SessionAdmin {
  readonly sessions: SampledSessions & SessionAccesses
  readonly expiry: SessionExpiry
  /** Reads sessions like the meta service, but includes the state of memory sessions. */
  readonly reader: Pick<MetaClient, 'findSession' | 'subscribers'>
  /** Lists the open connections for packet tracing. */
  readonly traced: () => readonly TracedConnection[]
}

/** How a protocol accepts clients. */
export interface Frontend {
  readonly endpoints: readonly Endpoint[]
  /** Whether a node with workers distributes the connections among them. Otherwise each process that has the frontend binds its ports. */
  readonly inWorkers: boolean
  /** The limit for all endpoints together. The limit on open files always applies. */
  readonly connectionsMax?: number
  /** The size of the largest packet, which bounds WebSocket messages. */
  readonly packetBytesMax: number
  /** The broker has closed a new connection because of a limit, and has logged that. */
  onRejected?(limit: Limit | undefined): void
  /** Called after the listeners have opened and before they close, for protocols whose clients discover brokers. */
  advertise?(isOpen: boolean): Promise<void>
}

export interface Endpoint extends ListenerSettings {
  readonly alpn: readonly string[]
  /** The rate limits that the listener's clients share. */
  readonly traffic?: ListenerTraffic
  /**
   * The broker registers the returned connection. The protocol calls `ConnectionRegistry.remove` when the connection has closed.
   * `traffic` is that of the listener that has accepted the channel, which all tenants share.
   */
  accept(channel: Channel, traffic?: ListenerTraffic): ClientConnection & ChannelHandler
}
