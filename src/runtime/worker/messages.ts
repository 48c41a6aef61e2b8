// SPDX-License-Identifier: Apache-2.0
// What a node and its workers say to each other, over the channel that Node.js opens between a process and its child.

export type ToWorker =
  /** A part of the configuration, as `roles/configuration/config-pieces` makes them. */
  | { readonly kind: 'piece'; readonly piece: unknown }
  /** The configuration is complete: the worker begins with it, or takes it over. */
  | ({ readonly kind: 'configuration' } & WorkerOrder)
  /** Comes with the socket. `listener`: counted from 0, in the order in which the broker opens them. */
  | { readonly kind: 'client'; readonly id: number; readonly listener: number }
  /** Answers 'identified': whether the client is within the connection limits of the node. */
  | { readonly kind: 'admission'; readonly id: number; readonly isAdmitted: boolean }
  /** Asks for the metrics of the worker. */
  | { readonly kind: 'measure'; readonly question: number }
  /** `isAlone`: no other node stays for its clients. */
  | { readonly kind: 'stop'; readonly isAlone: boolean }

export type FromWorker =
  /** The cluster has given the worker this id. */
  | { readonly kind: 'entered'; readonly node: number }
  | { readonly kind: 'ready' }
  /** Clients whose sockets the worker has, which it says before it reads from them, and clients that have left. */
  | { readonly kind: 'clients'; readonly taken: readonly number[]; readonly left: readonly number[] }
  /** The real address of a client behind a proxy. The worker waits for 'admission' before it serves the client. */
  | { readonly kind: 'identified'; readonly id: number; readonly remote: string }
  | { readonly kind: 'measured'; readonly question: number; readonly text: string }

export interface WorkerOrder {
  /** From 1 on. */
  readonly worker: number
  /** Processes that share the memory of the machine. */
  readonly processes: number
  /** What was set for all nodes at run time, as `base/config/runtime-keys` has it. */
  readonly runtime: unknown
}
