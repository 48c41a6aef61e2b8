// SPDX-License-Identifier: Apache-2.0
// The catalogue of independent logs, in the metadata group.
import type { Kv } from '#base/port/kv'
import type { CataloguedLog, LogCatalogue, LogCreation } from '#contract/client/cluster/log-catalogue'
import { decodeCount } from '../codec/count-codec.ts'
import { catalogueLogOf, checkName } from '../codec/key.ts'
import { decodeCatalogueLog } from '../codec/log-codec.ts'
import { createLog, removeLog } from '../command/log-command.ts'
import { scanRange } from '../scan.ts'
import type { GroupClient } from './group-client.ts'
import type { ReplicaReads } from './replica-reads.ts'

export class LogCatalogueService {
  readonly #group: GroupClient
  readonly #replica: ReplicaReads

  constructor(group: GroupClient, replica: ReplicaReads) {
    this.#replica = replica
    this.#group = group
  }

  async create(log: CataloguedLog): Promise<LogCreation> {
    checkName(log.topic, 'topic')
    return await this.#group.submit(createLog(log))
  }

  remove(log: CataloguedLog): Promise<void> {
    return this.#group.submit(removeLog(log))
  }

  async list(): Promise<LogCatalogue> {
    await this.#group.barrier()
    return await this.listLocal()
  }

  /** Reads the local replica, which may be stale. */
  async listLocal(): Promise<LogCatalogue> {
    return await this.#replica.stableRead((kv) => this.#read(kv))
  }

  async #read(kv: Kv): Promise<LogCatalogue> {
    const { keys } = this.#group
    // Read before the logs, so that a log created concurrently has an id at or above `nextId` and is not mistaken for a deleted one.
    const nextId = decodeCount(await kv.get(keys.nextLog))
    const logs: CataloguedLog[] = []
    await scanRange(kv, keys.catalogueLogs(), ({ key, value }) => {
      logs.push({ ...catalogueLogOf(key), ...decodeCatalogueLog(value) })
      return true
    })
    return { nextId, logs: logs.sort((a, b) => a.id - b.id) }
  }
}
