// SPDX-License-Identifier: Apache-2.0
// What the security of `default` decides for all tenants of a process.
import { isSame } from '#base/config/same-value'
import type { Ban } from '../security/ban-list.ts'

export class ClusterSecurity {
  /** Each running tenant adds the function that applies `addressBans`. */
  readonly watchers = new Set<() => Promise<void>>()
  /** Whether clients of this cluster may log in by signature. A new tenant's own brokers may not have announced it yet. */
  hasSignatureLogins: () => boolean = () => false
  #addressBans: readonly Ban[] = []

  get addressBans(): readonly Ban[] {
    return this.#addressBans
  }

  /**
   * Takes all bans of `default`, and resolves once the tenants apply them. Tenants can read why their clients are refused, so the reason
   * and the operator are replaced.
   */
  async setBans(bans: readonly Ban[]): Promise<void> {
    const shared = bans.filter(({ kind }) => kind === 'address').map((ban) => ({ ...ban, reason: 'banned from the cluster', by: '' }))
    if (isSame(shared, this.#addressBans)) return
    this.#addressBans = shared
    await Promise.all([...this.watchers].map((apply) => apply()))
  }
}
