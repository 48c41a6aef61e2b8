// SPDX-License-Identifier: Apache-2.0
// A story: something that happens to a cluster, told step by step, because what it may break is met by chance too seldom.
import type { HostSettings } from '../../cluster-configuration.ts'
import type { Stage } from './stage.ts'

export interface BrokerScenario {
  readonly name: string
  /** Settings of config.toml besides those that were drawn: 'section.key=value'. */
  readonly settings?: readonly string[]
  /** Sizes of the Raft host in the place of those that were drawn. */
  readonly host?: Partial<HostSettings>
  /** Three, unless it needs more. */
  readonly nodes?: number
  /** Additional broker-only nodes; none by default. */
  readonly brokers?: number
  /** Nodes look at each other's identity. */
  readonly identified?: boolean
  /** The story destroys all evidence of a stale disk, so nodes may report conflicting histories. */
  readonly allowsSecondHistory?: boolean
  /** Afterwards all is healed, and what is owed to the players must arrive. */
  readonly play: (stage: Stage) => Promise<void>
}
