// SPDX-License-Identifier: Apache-2.0
// The hook through which a protocol describes its connections, and explains why one of its clients receives no messages.
import type { ClientScope } from '../client/client-scope.ts'
import type { RefusalEntry } from '../metric/client-history.ts'
import type { ClientConnection } from './connection-registry.ts'

/** `Facts` travel between nodes as JSON. */
export interface ClientInspector<Facts = unknown> {
  /** Runs on the connection's node. */
  describe(connection: ClientConnection): Promise<ConnectionDetail>
  /** Runs on the connection's node, for each authenticated connection of the client. */
  probe(connection: ClientConnection, request: ProbeRequest): Facts
  /** Runs on any node, also for a client that is not connected. The broker reports on the connection itself. */
  diagnose(question: DeliveryQuestion<Facts>): Promise<readonly Finding[]>
}

export interface ConnectionDetail {
  /** The client's library, if it has named one. */
  readonly library?: string | undefined
  readonly vhost?: string | undefined
  /** The topics or queues that the client consumes. Absent if they are unknown. */
  readonly subscriptions?:
    | { readonly name: string; readonly group?: string; readonly clientId?: string; readonly state: string }[]
    | undefined
}

export interface ProbeRequest {
  readonly scope: ClientScope
  /** A topic or queue. */
  readonly topic: string
  /** The client's recent refusals on all nodes. */
  readonly refusals: readonly RefusalEntry[]
}

export interface DeliveryQuestion<Facts> {
  readonly clientId: string
  readonly topic: string
  readonly vhost: string | undefined
  readonly isConnected: boolean
  /** One per connection that was probed. */
  readonly facts: readonly Facts[]
  /** Whether the client is connected and all its connections were probed. Only then does something that `facts` lack not exist. */
  readonly isComplete: boolean
  /** Waits for as long as the operator wants to watch for new messages. */
  listen(): Promise<void>
}

export const FINDING_KINDS = ['cause', 'hint', 'good'] as const

export interface Finding {
  /** 'cause' blocks delivery. 'hint' may block or explain it. 'good' is a check that passed. */
  readonly kind: (typeof FINDING_KINDS)[number]
  /** A stable identifier for programs, such as 'window-full'. */
  readonly code: string
  readonly text: string
  /** What to do. */
  readonly advice?: string
  /** ms since 1970. */
  readonly sinceMs?: number | undefined
}
