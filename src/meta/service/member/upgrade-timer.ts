// SPDX-License-Identifier: Apache-2.0
// Stores how long all members have run this release while the upgrade is not finalized. It is a duration rather than a deadline, so
// neither downtime nor a jump of the clock uses up the time for a rollback (D-2602).
import type { KvAction, KvItem } from '#contract/client/kv-client'
import { itemOf } from '../../codec/kv-codec.ts'
import { transactKv } from '../../command/kv-command.ts'
import type { GroupClient } from '../group-client.ts'

const KEY = Buffer.from('upgrade-elapsed-ms')

const durationOf = (item: KvItem | undefined): number => Number(item?.value.toString() ?? 0)

/** Reads use the local replica. */
export class UpgradeTimer {
  readonly #root: GroupClient

  constructor(root: GroupClient) {
    this.#root = root
  }

  async elapsedMs(): Promise<number> {
    return durationOf(await this.#read())
  }

  /** Has no effect if the timer changes meanwhile, so it neither undoes a reset nor counts twice. */
  async advance(byMs: number): Promise<void> {
    const item = await this.#read()
    const put: KvAction = { kind: 'put', key: KEY, value: Buffer.from(String(durationOf(item) + Math.round(byMs))) }
    await this.#root.submit(
      transactKv({ compares: [{ kind: 'revision', key: KEY, revision: item?.modRevision ?? 0 }], success: [put], failure: [] }),
    )
  }

  async reset(): Promise<void> {
    if ((await this.#read()) === undefined) return
    await this.#root.submit(transactKv({ compares: [], success: [{ kind: 'delete', key: KEY }], failure: [] }))
  }

  async #read(): Promise<KvItem | undefined> {
    const stored = await this.#root.kv.get(this.#root.keys.kvPair(KEY))
    return stored && itemOf(KEY, stored)
  }
}
