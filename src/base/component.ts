// SPDX-License-Identifier: Apache-2.0
// The lifecycle of a node's components, which start in order and stop in reverse.
import type { Alarms } from './alarms.ts'
import type { RiskSource } from './compatibility/rollback-risk.ts'
import type { Config } from './config/schema.ts'

/** How long a stopping node waits for a Raft group that does not answer. Longer than an election (D-3922). */
export const STOP_PATIENCE_MS = 3_000

export interface Component extends RiskSource {
  /** Resolves when the component can serve. */
  start(): Promise<void>
  /** Called on shutdown while `start` is pending. A component that may wait for other nodes makes `start` reject promptly. */
  interrupt?(): void
  /** Called on shutdown before any component stops. From then on, requests to other nodes must fail within `STOP_PATIENCE_MS`. */
  beginShutdown?(): void
  /** Resolves when all work has ended and pending state is durable. */
  stop(): Promise<void>
  /** Applies a new configuration, which differs from the previous one only in reloadable keys. */
  reload?(config: Config): void | Promise<void>
  /** Another component whose `reload` the node must not call, because it gets a different configuration than the node's own. */
  readonly reloadsInsteadOfNode?: Component
  /** The reason why the component is not ready, or undefined. */
  unready?(): string | undefined
  /** Conditions that need attention but do not affect readiness. */
  warnings?(): readonly string[]
  /** Raises and clears the component's alarms. Called once a second, possibly before `start`. */
  reportAlarms?(alarms: Alarms): void
  /** Bound addresses for the ready line: 'mqtt 127.0.0.1:1883'. */
  addresses?(): readonly string[]
}
