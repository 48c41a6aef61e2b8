// SPDX-License-Identifier: Apache-2.0
// The `authorize` callback of the application that embeds the node.

export interface AuthorizationRequest {
  readonly action: 'publish' | 'subscribe'
  readonly topic: string
  readonly username: string | undefined
  readonly clientId: string
  readonly address: string
}

export interface Authorizer {
  /** Blocks the event loop until the application answers or the request times out. */
  decide(request: AuthorizationRequest): 'allow' | 'deny' | 'timeout'
}
