// SPDX-License-Identifier: Apache-2.0
// The pace of a metadata cluster's clients. They repeat the calls that time out, so an overload ends only if they hold back.
import type { MetaConfiguration, MetaWorkload, SessionBehaviour } from './meta-configuration.ts'

export class ClientLoad {
  /** The clients read these before each call. */
  readonly workload: MetaWorkload
  readonly sessions: SessionBehaviour
  readonly #drawn: MetaConfiguration

  constructor(drawn: MetaConfiguration) {
    this.#drawn = drawn
    this.workload = { ...drawn.workload }
    this.sessions = { ...drawn.sessions }
  }

  stopWrites(): void {
    Object.assign(this.workload, { readRatio: 1, thinkMs: 4_000 })
    Object.assign(this.sessions, { listRatio: 1, visitMs: 2_000 * this.#drawn.voters, pauseMs: 1_000 })
  }

  /** At about a third of what the slowest cluster commits. */
  resumeWrites(): void {
    Object.assign(this.workload, { readRatio: this.#drawn.workload.readRatio })
    Object.assign(this.sessions, { listRatio: 0.1 })
  }
}
