// SPDX-License-Identifier: Apache-2.0
// RabbitMQ's management API, which has ports of its own. The node supplies the listeners, the operators and its own status.
import type { Caller } from './route.ts'

export interface HttpPeer {
  /** The client's IP address. */
  readonly address: string
  readonly isTls: boolean
}

/** Authenticates operators and API keys by an Authorization header. A result is undefined if the credentials are not accepted. */
export interface OperatorLogins {
  /** Whether an operator or an API key has this name. */
  has(name: string): boolean
  /** Accepts tokens, API keys and passwords that were verified before. Never counts as a login attempt. */
  recall(authorization: string, address: string): Promise<Caller | undefined>
  /** Also verifies a password. Rejects with quotaExceeded when throttled. */
  identify(authorization: string, address: string): Promise<Caller | undefined>
}

/** A node of the cluster, as the admin API lists it. */
export interface MemberStatus {
  readonly nodeId: number
  readonly state: 'up' | 'slow' | 'down'
  readonly ready?: boolean | undefined
  readonly drained?: string | undefined
  readonly startedAt?: string | undefined
  readonly resources?: Readonly<Record<'cpuCores' | 'memoryBytes' | 'diskUsedBytes' | 'diskTotalBytes', number>> | undefined
  readonly openFiles?: { readonly used: number; readonly max: number } | undefined
}

/** The node that serves the request. All tenants get the same. */
export interface NodeStatus {
  /** Why the node is not ready. */
  unready(): readonly string[]
  /** Such as 'amqp 127.0.0.1:5672'. */
  addresses(): readonly string[]
  raftGroups(): readonly { readonly id: number; readonly kind: string; readonly voters: readonly number[] }[]
  /** The certificates of the client and HTTP listeners, with their chains and issuers. Rejects if a file is unreadable. */
  certificates(): Promise<readonly { readonly path: string; readonly expiresMs: number }[]>
  members(): Promise<readonly MemberStatus[]>
}

export type ManagementApi = (
  operators: OperatorLogins,
  node: NodeStatus,
) => (request: Request, peer: HttpPeer) => Response | Promise<Response>
