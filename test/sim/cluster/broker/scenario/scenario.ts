// SPDX-License-Identifier: Apache-2.0
// A scenario is a scripted sequence of faults that random runs rarely produce.
import type { HostSettings } from '../../cluster-configuration.ts'
import type { Stage } from './stage.ts'

export interface BrokerScenario {
  readonly name: string
  /** Settings of config.toml besides those that were drawn: 'section.key=value'. */
  readonly settings?: readonly string[]
  /** Overrides the generated settings of the Raft host. */
  readonly host?: Partial<HostSettings>
  /** The number of nodes. Defaults to three. */
  readonly nodes?: number
  /** Additional broker-only nodes; none by default. */
  readonly brokers?: number
  /** Whether nodes verify each other's identity. */
  readonly identified?: boolean
  /** The scenario destroys all evidence of a stale disk, so nodes may report conflicting histories. */
  readonly allowsSecondHistory?: boolean
  /** Runs the script. Afterwards the cluster is healed, and all outstanding messages must arrive. */
  readonly play: (stage: Stage) => Promise<void>
}
