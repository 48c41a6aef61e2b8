// SPDX-License-Identifier: Apache-2.0
// Schedules the scans of a table whose rows are garbage once their session has ended. A group that was scanned to the end has no garbage
// until a session ends or the table gets a row, whichever node leads it meanwhile.
import { DEFAULT_TENANT } from '#contract/record/tenant'
import type { GroupClient } from '../group-client.ts'
import type { DataIndexes } from './data-indexes.ts'
import type { GarbageRows } from './row-changes.ts'

export class GarbageScans {
  readonly #indexes: DataIndexes
  readonly #rows: GarbageRows
  /** The version before each group's last complete scan. */
  readonly #scannedAt = new Map<GroupClient, string>()

  constructor(indexes: DataIndexes, rows: GarbageRows) {
    this.#indexes = indexes
    this.#rows = rows
  }

  /** Scans the groups that this node leads and that may have garbage. `scan` resolves with whether it has reached the end. */
  async run(scan: (group: GroupClient) => Promise<boolean>): Promise<void> {
    for (const group of this.#indexes.initial) {
      const { client } = group
      const version = `${group.versionOf(this.#rows, DEFAULT_TENANT)} ${this.#indexes.versionOf('endedSessions', DEFAULT_TENANT)}`
      if (client.leads && version !== this.#scannedAt.get(client) && (await scan(client))) this.#scannedAt.set(client, version)
    }
  }
}
