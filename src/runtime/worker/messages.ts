// SPDX-License-Identifier: Apache-2.0
// IPC messages between a node's primary process and its workers.

export type ToWorker =
  /** A chunk of the configuration. */
  | { readonly kind: 'piece'; readonly piece: unknown }
  /** All chunks were sent; the worker starts or reloads. */
  | ({ readonly kind: 'configuration' } & WorkerSetup)
  /** Accompanies a socket. `listener` is the configured address of the listener that accepted it. */
  | { readonly kind: 'client'; readonly id: number; readonly listener: string }
  /** Answers 'identified': whether the client is within the connection limits of the node. */
  | { readonly kind: 'admission'; readonly id: number; readonly isAdmitted: boolean }
  /** Asks for the metrics of the worker. */
  | { readonly kind: 'measure'; readonly question: number; readonly includesNames: boolean }
  /** `isAlone`: there is no other node for clients to fail over to. */
  | { readonly kind: 'stop'; readonly isAlone: boolean }

export type FromWorker =
  /** The cluster has given the worker this id. */
  | { readonly kind: 'entered'; readonly node: number }
  | { readonly kind: 'ready' }
  /** Sockets received, reported before they are read, and sockets closed. */
  | { readonly kind: 'clients'; readonly taken: readonly number[]; readonly left: readonly number[] }
  /** The real address of a client behind a proxy. The worker waits for 'admission' before it serves the client. */
  | { readonly kind: 'identified'; readonly id: number; readonly remote: string }
  | { readonly kind: 'measured'; readonly question: number; readonly text: string }

export interface WorkerSetup {
  /** One-based worker number. */
  readonly worker: number
  /** The id of the worker's node. */
  readonly parent: number
  /** Processes that share the memory of the machine. */
  readonly processes: number
  /** The cluster's runtime overrides, as `RuntimeValues`. */
  readonly runtime: unknown
}
