// SPDX-License-Identifier: Apache-2.0
// The hook through which a protocol answers questions about access without a client, for `ctl access check` and for previews.
import type { Access } from './access.ts'
import type { AccessPolicy } from './access-policy.ts'

export interface AccessRequest {
  readonly action: string
  /** A topic, filter, queue, exchange or group, as the protocol's clients name it. */
  readonly name: string
  readonly qos?: number | undefined
  readonly vhost?: string | undefined
  readonly routingKey?: string | undefined
}

export interface AccessChecker {
  /** Every protocol has 'publish' and 'subscribe'. An action's value names the key that can decide it ahead of all rules, if there is one. */
  readonly actions: Readonly<Record<string, string | undefined>>
  /** Calls the functions that decide for a real client. */
  decide(policy: AccessPolicy, access: Access, request: AccessRequest): boolean
  /** The requests to which a name in ACL rules can apply, unless they are decided exactly as MQTT's. */
  requestsOn(name: string): readonly AccessRequest[]
}
