// SPDX-License-Identifier: Apache-2.0
// What the clients of all protocols share.
import type { Listeners } from '../../protocol-traffic.ts'
import type { TestScope } from '../../server-process.ts'

export interface MqttEndpoint {
  readonly mqtt: number
  /** Undefined for an anonymous client of the default tenant. */
  readonly login?: { readonly userName: string; readonly password: string } | undefined
}

export interface Endpoint extends MqttEndpoint, Listeners {
  readonly scope: TestScope
}

/** A session, group or queue, whose position outlasts the node's process. */
export interface Backlog<At = Endpoint> {
  create(at: At): Promise<void>
  /** Connects, consumes and acknowledges everything that was sent, and disconnects. */
  read(at: At): Promise<void>
}
