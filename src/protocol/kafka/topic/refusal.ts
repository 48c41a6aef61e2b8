// SPDX-License-Identifier: Apache-2.0
// A rejected topic operation: a Kafka error code and message.
import { isPlatformError } from '#base/error'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { KafkaContext } from '../context.ts'
import { type Caller, CLUSTER_NAME, type KafkaPermissions, type Operation } from '../service.ts'

export class Refusal {
  readonly error: KafkaError
  /** Admin clients show it to their user. */
  readonly message: string

  constructor(error: KafkaError, message: string) {
    this.error = error
    this.message = message
  }
}

/** Judges the entry that a change would replace, whenever the change is decided. */
export type Precondition<Entry> = (stored: Entry | undefined) => Refusal | undefined

export const unknownTopic = (name: string): Refusal =>
  new Refusal(KAFKA_ERROR.unknownTopicOrPartition, `There is no topic '${excerpt(name)}'.`)

export const unknownTopicId = (): Refusal => new Refusal(KAFKA_ERROR.unknownTopicId, 'There is no topic with this id.')

export const notAuthorized = (): Refusal => new Refusal(KAFKA_ERROR.topicAuthorizationFailed, 'Authorization failed.')

export function authorizeCluster({ permissions }: Caller, operation: Operation): Refusal | undefined {
  if (permissions.may(operation, 'cluster', CLUSTER_NAME)) return undefined
  return new Refusal(
    KAFKA_ERROR.clusterAuthorizationFailed,
    `This needs a user in kafka.cluster_admins, or an ACL that allows '${operation}' on the cluster.`,
  )
}

/** Consoles describe the cluster on connecting, so DescribeConfigs suffices too: by default, every client has it until an ACL names the cluster. */
export const mayDescribeCluster = (permissions: KafkaPermissions): boolean =>
  permissions.can('describe', 'cluster', CLUSTER_NAME) || permissions.can('describeConfigs', 'cluster', CLUSTER_NAME)

export const authorizeDescribeCluster = (caller: Caller): Refusal | undefined =>
  mayDescribeCluster(caller.permissions) ? undefined : authorizeCluster(caller, 'describe')

/** The nodes serve all tenants, so no permission within a tenant covers their placement, disks, quorum or settings. */
export const authorizeNodes = ({ isConfined }: Pick<KafkaContext, 'isConfined'>): Refusal | undefined =>
  isConfined ? new Refusal(KAFKA_ERROR.clusterAuthorizationFailed, 'This concerns the whole cluster, and is denied to tenants.') : undefined

/** Maps platform failures to REQUEST_TIMED_OUT, which clients treat as an unknown outcome. */
export async function orTimeout<T>(work: Promise<T>): Promise<T | Refusal> {
  try {
    return await work
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return new Refusal(KAFKA_ERROR.requestTimedOut, error.message)
  }
}

const EXCERPT_LENGTH = 260

/** Truncates client input for quoting in an error message. */
export const excerpt = (text: string): string => (text.length > EXCERPT_LENGTH ? `${text.slice(0, EXCERPT_LENGTH)}...` : text)
