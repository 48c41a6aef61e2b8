// SPDX-License-Identifier: Apache-2.0
// The interface of a request handler, and its view of the client.
import type { AclOperation, AclResourceType, ClientScope } from '#broker'
import type { Api } from './codec/api.ts'
import type { ReadShape, Shape, WrittenShape } from './codec/field.ts'

/** The only name of the cluster resource. */
export const CLUSTER_NAME = 'kafka-cluster'

/**
 * Kafka's ACL operations. 'describeOffsets' is Describe to a binding, but needs subscribe permission from an ACL rule. 'deleteAnyOffsets'
 * is Delete to a binding on a group, and no ACL rule or default grants it.
 */
export type Operation = Exclude<AclOperation, 'clusterAction' | 'idempotentWrite'> | 'describeOffsets' | 'deleteAnyOffsets'

/** A client's current permissions. */
export interface KafkaPermissions {
  /** `filter` is the MQTT filter of a topic that is a view. */
  can(operation: Operation, type: AclResourceType, name: string, filter?: string): boolean
  /** Like `can`, but counts and logs a denial. */
  may(operation: Operation, type: AclResourceType, name: string, filter?: string): boolean
  /** See `Access.mayReadCopy`. */
  mayReadCopy(view: { readonly name: string; readonly filter: string }, topic: string, headers: Buffer): boolean
}

/** The client quotas that a handler applies itself. The dispatcher charges bytes and time. */
export interface RequestQuota {
  /** One second's worth, so that a single response does not cause a long pause. */
  readonly fetchBytesMax: number
  /** False while the client is over its rate of created and deleted partitions. */
  admitsMutation(): boolean
  chargeMutation(partitions: number): void
}

/** Whether ACL rules keep the client from reading or writing some topics. Such a client has a partition quota, unless it may create any topic. */
export function isRestricted(permissions: KafkaPermissions): boolean {
  if (permissions.can('create', 'cluster', CLUSTER_NAME)) return false
  return !(permissions.can('read', 'topic', '+') && permissions.can('write', 'topic', '+'))
}

/** One connection. */
export interface Caller {
  /** IP address. */
  readonly address: string
  /** Undefined for an anonymous client. */
  readonly userName: string | undefined
  /** Undefined until the client is admitted, which only ApiVersions and the SASL requests precede. */
  readonly scope: ClientScope | undefined
  readonly permissions: KafkaPermissions
  /** The name of the listener that it connected to, whose addresses it gets. */
  readonly listener: string
  /** Set by ApiVersions. */
  isLibrdkafka?: boolean
  /** The address of this node to which it has connected, without the port. */
  readonly localHost: string
  /** The client disconnected or the node is stopping. Handlers must stop waiting, but still process received requests. */
  readonly isClosed: boolean
  /** `closed` is called when `isClosed` becomes true, or soon if it is, unless the returned function is called before. */
  whenClosed(closed: () => void): () => void
  /** Starts no further request for this long, up to a maximum, and returns the duration. */
  throttle(durationMs: number): number
  /** Ends the connection once all earlier answers have left, and logs why. */
  close(why: string): void
  /** A produced record became a dead letter, which Kafka's response cannot say. */
  onDeadLetter?(problem: string): void
  /** Logs a rejection, at most once a minute per client and message. */
  refused(message: string, fields?: Readonly<Record<string, string | number | undefined>>): void
}

export interface Call {
  readonly caller: Caller
  readonly version: number
  /** From the request header. */
  readonly clientId: string
  /** Optionally recycles the request buffer. The request's byte fields are invalid afterwards. */
  readonly releaseBytes: () => void
  /** Undefined for a client without quotas. */
  readonly quota?: RequestQuota | undefined
}

/** Undefined: the client gets no response. A rejection ends the connection; clients then ask for metadata and try again. */
export type Answer<Response extends Shape> = WrittenShape<Response> | undefined

/** A cluster-wide feature that ApiVersions reports (KIP-584). */
export interface Feature {
  readonly name: string
  readonly level: number
}

export interface Service<Request extends Shape = Shape, Response extends Shape = Shape> {
  readonly api: Api<Request, Response>
  /**
   * Allows pipelining: consecutive requests run concurrently, and the handler preserves their order. Other requests wait for all
   * earlier responses.
   */
  readonly overlaps: boolean
  readonly feature?: Feature | undefined
  answer(request: ReadShape<Request>, call: Call): Answer<Response> | Promise<Answer<Response>>
}

export const serve = <Request extends Shape, Response extends Shape>(
  api: Api<Request, Response>,
  answer: (request: ReadShape<Request>, call: Call) => NoInfer<Answer<Response> | Promise<Answer<Response>>>,
  { overlaps = false, feature }: Partial<Pick<Service, 'overlaps' | 'feature'>> = {},
): Service => ({ api, overlaps, feature, answer }) as unknown as Service
