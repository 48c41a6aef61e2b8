// SPDX-License-Identifier: Apache-2.0
// RabbitMQ's management API, which has ports of its own. The node supplies the listeners and the operators; AMQP implements the rest.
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

export type ManagementApi = (operators: OperatorLogins) => (request: Request, peer: HttpPeer) => Response | Promise<Response>
