// SPDX-License-Identifier: Apache-2.0
// Answers of the admin API, as far as the pages use them. /api/openapi.json describes them whole.

/** Each may do what those before it may. */
export const ROLES = ['viewer', 'operator', 'admin'] as const
export type Role = (typeof ROLES)[number]

export interface LoginAnswer {
  readonly token: string
  readonly expiresAt: string
  readonly role: Role
}

/** Nodes that did not answer: what they have is not counted or listed. */
export interface MissingNodes {
  readonly missingNodes?: readonly number[]
}

export interface PageAnswer<T> {
  readonly data: readonly T[]
  readonly meta: { readonly next?: string; readonly total?: number } & MissingNodes
}

/** A list that is not long, or the beginning of one. */
export interface ListAnswer<T> {
  readonly data: readonly T[]
  readonly meta?: { readonly total?: number } & MissingNodes
}

// ---- the cluster

export interface NodeAnswer {
  readonly nodeId: number
  readonly clusterName: string
  readonly version: string
  readonly roles: readonly string[]
  readonly startedAt: string
  readonly ready: boolean
  readonly reasons: readonly string[]
  readonly warnings: readonly string[]
  readonly addresses: readonly string[]
  readonly raftGroups: readonly RaftGroup[]
}

/** As one of its members sees it. */
export interface RaftGroup {
  readonly id: number
  readonly kind: 'metadata' | 'offset' | 'data' | 'log'
  readonly role: 'leader' | 'follower' | 'candidate' | 'preCandidate'
  readonly term: number
  readonly leader: number | null
  readonly commit: number
  readonly applied: number
  readonly voters: readonly number[]
  readonly learners: readonly number[]
}

/** A node of the cluster. Only its id is known while it does not answer. */
export interface MemberAnswer {
  readonly nodeId: number
  readonly answers: boolean
  readonly version?: string
  readonly roles?: readonly string[]
  readonly startedAt?: string
  readonly ready?: boolean
  readonly reasons?: readonly string[]
  readonly warnings?: readonly string[]
  readonly connections?: number
  readonly groupsLed?: number
  readonly groups?: number
  readonly addresses?: readonly string[]
}

export interface Alarm {
  readonly name: string
  readonly node: number
  readonly severity: 'warning' | 'critical'
  readonly message: string
  readonly raisedAt: string
  readonly clearedAt?: string
}

/** Of all nodes. Counts since they started, but for the first four. */
export interface StatsAnswer {
  readonly clients: number
  readonly sessions: number
  readonly subscriptions: number
  readonly retained: number
  readonly messages: { readonly received: number; readonly sent: number; readonly dropped: number }
  readonly bytes: { readonly received: number; readonly sent: number }
  /** Of the last minute. Missing where nodes do not measure it. */
  readonly latency?: { readonly acknowledged: Latency; readonly delivered: Latency }
  readonly meta?: MissingNodes
}

/** Without values when there were no samples. */
export interface Latency {
  readonly samples: number
  readonly p50Ms?: number
  readonly p95Ms?: number
  readonly p99Ms?: number
}

export interface Setting {
  readonly path: string
  readonly value: string
  readonly source: string
  readonly origin?: string
  /** At run time. */
  readonly isChangeable?: boolean
  /** The value after a restart, where it is another one. */
  readonly next?: string
}

// ---- clients

export interface Connection {
  readonly id: string
  readonly node: number
  readonly clientId?: string
  readonly username?: string
  readonly address: string
  readonly listener: string
  readonly connectedAt: string
}

export interface ConnectionTotals {
  readonly protocols: Readonly<Record<string, number>>
}

export interface Client {
  readonly clientId: string
  readonly username?: string
  readonly node: number
  readonly address: string
  readonly listener: string
  readonly protocol: string
  readonly connectedAt: string
  readonly keepAlive: number
  readonly cleanStart: boolean
  readonly sessionExpiry: number
  readonly subscriptions: number
  readonly inFlight: { readonly out: number; readonly in: number }
  readonly messages: ClientFlow
  readonly bytes: ClientFlow
}

/** Since the client connected, and by the second. */
interface ClientFlow {
  readonly sent: number
  readonly received: number
  readonly sentRate: number
  readonly receivedRate: number
}

export interface Session {
  readonly clientId: string
  readonly connected: boolean
  readonly node?: number
  readonly disconnectedAt?: string
  readonly expiry: number | null
  readonly expiresAt?: string
  readonly hasWill: boolean
}

export interface SessionDetail extends Session {
  readonly inFlight: number
  readonly waiting: Waiting
}

export interface Waiting {
  readonly messages: number
  readonly isMore: boolean
}

export interface Subscription {
  readonly clientId: string
  readonly node?: number
  readonly filter: string
  readonly shareGroup?: string
  readonly qos: number
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  readonly exclusive: boolean
  readonly replay: boolean
}

export interface SharedGroup {
  readonly name: string
  readonly group: string
  readonly filter: string
  readonly members: { readonly connected: number; readonly away: number }
  readonly inFlight: number
  readonly waiting: Waiting
}

export interface Finding {
  readonly kind: 'cause' | 'hint' | 'good'
  readonly code: string
  readonly text: string
  readonly advice?: string
  readonly since?: string
}

export interface Diagnosis {
  readonly data: readonly Finding[]
  readonly meta: { readonly delivers: boolean } & MissingNodes
}

// ---- messages

export interface Payload {
  readonly payload: unknown
  readonly payloadEncoding: 'text' | 'json' | 'hex' | 'base64'
  readonly payloadBytes: number
}

export interface Message extends Payload {
  readonly topic: string
  readonly partition?: number
  readonly offset: number
  readonly storedAt: string
  readonly expiresAt?: string
  readonly qos: number
  readonly retain: boolean
  readonly properties?: Readonly<Record<string, unknown>>
}

export interface MessagePage {
  readonly data: readonly Message[]
  readonly meta: { readonly next: string }
}

export interface RetainedMessage extends Payload {
  readonly topic: string
  readonly storedAt: string
  readonly expiresAt?: string
  readonly qos: number
}

export interface DelayedMessage {
  readonly id: string
  readonly topic: string
  readonly dueAt: string
  readonly clientId: string
  readonly qos: number
  readonly retain: boolean
  readonly bytes: number
}

export interface Topic {
  readonly topic: string
  readonly storage: string
  readonly model: string
  readonly log: number
  readonly lastOffset: number
}

export interface MeasuredTopic extends Topic {
  readonly stored: { readonly messages: number; readonly bytes: number; readonly isMore: boolean }
}

export interface TopicFlow {
  readonly topic: string
  readonly messages: { readonly received: number; readonly receivedRate: number }
  readonly bytes: { readonly received: number; readonly receivedRate: number }
}

export interface TopicSettings {
  readonly name: string
  readonly order: number
  readonly settings: Readonly<Record<string, unknown>>
}

// ---- schemas of payloads

/** Topics that have a schema, and what becomes of their messages that do not fit. */
export interface SchemaTopics {
  readonly filter: string
  readonly onInvalid: string
}

interface SchemaStanding {
  readonly compatibility: string
  readonly topics: readonly SchemaTopics[]
  /** Why payloads are not checked. */
  readonly problem?: string
}

export interface SchemaSummary extends SchemaStanding {
  readonly name: string
  readonly type: string
  /** The newest. */
  readonly version: number
  readonly versions: readonly number[]
}

export interface SchemaVersion {
  readonly version: number
  readonly type: string
  readonly createdAt: string
  readonly schema: string
}

export interface SchemaAnswer {
  /** The newest first. */
  readonly data: readonly SchemaVersion[]
  readonly meta: SchemaStanding
}

// ---- who may do what

export interface User {
  readonly username: string
  readonly superuser: boolean
  readonly source: 'cluster' | 'file'
}

export interface Rule {
  /** Missing for a rule of the configuration file. */
  readonly name?: string
  readonly source: 'cluster' | 'file'
  readonly order?: number
  readonly permission?: 'allow' | 'deny'
  readonly action?: 'publish' | 'subscribe' | 'all'
  readonly topics?: readonly string[]
  readonly users?: readonly string[]
  readonly clientIds?: readonly string[]
  readonly ip?: readonly string[]
  readonly qos?: readonly number[]
  readonly retain?: boolean
}

export interface Ban {
  readonly kind: 'client-id' | 'username' | 'address'
  readonly value: string
  readonly reason: string
  readonly by: string
  readonly createdAt: string
  readonly until?: string
}

export interface Operator {
  readonly username: string
  readonly role: Role
  readonly createdAt: string
}

export interface ApiKey {
  readonly name: string
  readonly role: Role
  readonly description: string
  readonly createdAt: string
  readonly expiresAt?: string
}

// ---- what happens now

export interface BrokerEvent {
  readonly time: string
  readonly kind: string
  readonly clientId?: string
  readonly node?: number
  readonly details: Readonly<Record<string, string | number | boolean>>
}

export interface TracedPacket extends Partial<Payload> {
  readonly time: string
  readonly lost?: number
  readonly silentNode?: number
  readonly node?: number
  readonly direction?: 'in' | 'out'
  readonly clientId?: string
  readonly address?: string
  readonly packet?: string
  readonly bytes?: number
  readonly topic?: string
  readonly qos?: number
  readonly retain?: boolean
  readonly duplicate?: boolean
  readonly packetId?: number
  readonly reasonCode?: number
  readonly reasonCodes?: readonly number[]
  readonly filters?: readonly string[]
}

// ---- connectors

export interface Connector {
  readonly name: string
  readonly type: string
  readonly state: 'running' | 'retrying' | 'blocked' | 'paused' | 'starting'
  readonly node?: number
  readonly lastError?: { readonly message: string; readonly at?: string }
  readonly lag?: { readonly records: number; readonly seconds: number }
  readonly rate?: number
  readonly written: number
  /** What its target refused. */
  readonly deadLetters: number
  /** Removed before it could be carried. */
  readonly lost: number
  readonly settings: Readonly<Record<string, unknown>>
}

export interface DeadLetter extends Payload {
  readonly id: string
  readonly topic: string
  readonly refusedAt: string
  readonly reason: string
}

/** As far as the form needs it. */
export interface SettingSchema {
  readonly type?: string
  readonly description?: string
  readonly default?: unknown
  readonly examples?: readonly unknown[]
  readonly enum?: readonly unknown[]
}

export interface ConnectorType {
  readonly type: string
  readonly direction: 'out' | 'in'
  readonly summary: string
  readonly settings: {
    readonly properties?: Readonly<Record<string, SettingSchema>>
    readonly required?: readonly string[]
  }
}
