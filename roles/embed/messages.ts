// SPDX-License-Identifier: Apache-2.0
// What an application (the host) and its embedded node exchange.
import type { NodePorts } from './api.d.cts'

/** Starts the program as an embedded node, which receives its `Setup` over IPC. */
export const EMBEDDED_OPTION = '--embedded'

/** Holds the endpoint of the `authorize` callback as JSON. The node's worker processes inherit it. */
export const AUTHORIZER_VARIABLE = 'EMBEDDED_ROBUSTMQ_AUTHORIZER'

export interface CallbackEndpoint {
  readonly url: string
  /** The Authorization header. */
  readonly authorization: string
}

export interface Setup {
  readonly config: Readonly<Record<string, unknown>>
  /** The default data_path, which does not exist yet. */
  readonly temporaryDirectory: string
  readonly authenticator: CallbackEndpoint | undefined
}

export type ToHost = { readonly kind: 'ready'; readonly ports: NodePorts } | { readonly kind: 'problem'; readonly text: string }
