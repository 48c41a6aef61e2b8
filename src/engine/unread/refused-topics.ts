// SPDX-License-Identifier: Apache-2.0
// The topics of one tenant that may store nothing more, as this node and the other engines have announced them.
import { FilterList } from '#base/collection/filter-list'
import type { RefusedFilter } from '#contract/client/cluster/disk-pressure'
import type { RefusedTopics } from '#contract/client/log-intake'

export class TenantRefusals implements RefusedTopics {
  hasAny = false
  #filters = new FilterList<RefusedFilter>([])

  set(filters: readonly RefusedFilter[]): void {
    this.hasAny = filters.length > 0
    this.#filters = new FilterList(filters)
  }

  has(topic: string, isPartitioned: boolean): boolean {
    return this.hasAny && this.#filters.all(topic).some((refused) => refused.isPartitioned === isPartitioned)
  }
}
