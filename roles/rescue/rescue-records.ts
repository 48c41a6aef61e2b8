// SPDX-License-Identifier: Apache-2.0
// A record in the tenant's metadata marks the target of a rescue as unfinished. It names the backup and the writer's id, so the same
// command resumes on any node. A merge leaves its record behind, because nothing else shows that it has happened (D-4102).
import { parseJson } from '#base/text/json'
import type { TenantMeta } from '#meta'

export interface RescueRecord {
  /** See `RescueJob.identity`. */
  readonly command: string
  /** `OpenedCopy.id`, a space, and the object's name. */
  readonly source: string
  readonly id: number
  readonly saved?: unknown
  readonly isDone?: true
}

export interface RescueRecords {
  get(target: string): Promise<RescueRecord | undefined>
  /** Undefined deletes the record. */
  set(target: string, record: RescueRecord | undefined): Promise<void>
}

/** Until an upgrade is finalized, the records are only in `unstored`, which all tenants of the node share. */
export const rescueRecords = ({ kv, tenant, compatibility }: TenantMeta, unstored: Map<string, RescueRecord>): RescueRecords => ({
  async get(target) {
    const { item } = await kv.get(keyOf(target))
    return item === undefined ? unstored.get(`${tenant} ${target}`) : (parseJson(item.value) as RescueRecord)
  },
  async set(target, record) {
    if (compatibility.allows('rescue'))
      await (record ? kv.put(keyOf(target), Buffer.from(JSON.stringify(record))) : kv.delete(keyOf(target)))
    else if (record !== undefined) return void unstored.set(`${tenant} ${target}`, record)
    unstored.delete(`${tenant} ${target}`)
  },
})

const keyOf = (target: string): Buffer => Buffer.from(`rescue/${target}`)
