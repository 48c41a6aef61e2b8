// SPDX-License-Identifier: Apache-2.0
// Stores and collects the retained messages of all tenants.
import { keyAfter } from '#base/binary/bytes'
import { type CorrectedClock, hasExpired } from '#base/clock-correction'
import type { RetainedWrite } from '#contract/client/meta-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { checkName, expiryEntryOf } from '../../codec/key.ts'
import { byTopicOf } from '../../codec/movable-rows.ts'
import { retainedNameOf } from '../../codec/tenant-codec.ts'
import { collectRetained, retain } from '../../command/retained-command.ts'
import type { GroupRouter } from '../split/group-router.ts'

/** Limits per `retain` command. */
const COMMAND_WRITES_MAX = 256
const COMMAND_BYTES = 1 << 17
const COLLECT_DUES_MAX = 500

export class RetainedWriter {
  readonly #router: GroupRouter

  constructor(router: GroupRouter) {
    this.#router = router
  }

  /** Stores the values in the tenants that they name, each topic's in order. */
  async retain(writes: readonly RetainedWrite[], nowMs: number): Promise<void> {
    const byTenant = new Map<TenantId, RetainedWrite[]>()
    for (const write of writes) {
      checkName(write.topic, 'topic')
      const { tenant = DEFAULT_TENANT } = write
      const part = byTenant.get(tenant)
      if (part === undefined) byTenant.set(tenant, [write])
      else part.push(write)
    }
    await Promise.all([...byTenant].map(([tenant, part]) => this.#submit(retainedNameOf(tenant), part, nowMs)))
  }

  #submit(name: string, writes: readonly RetainedWrite[], nowMs: number): Promise<unknown> {
    return this.#router.submitAll<RetainedWrite, unknown>(
      { locator: byTopicOf(name), slices: commandSlices, encode: (part) => retain(name, nowMs, part) },
      writes,
    )
  }

  /** Drops expired messages and old tombstones of the groups that this node leads; resolves with how many of either were due. Ends early once `stopped` returns true. */
  async collect(nowMs: number, stopped: () => boolean, clock: CorrectedClock): Promise<number> {
    let total = 0
    for (const group of this.#router.groups) {
      if (!group.leads) continue
      await group.barrier()
      let { gte, lt } = group.keys.retainedDues(nowMs)
      while (!stopped()) {
        const pairs = await group.kv.scan({ gte, lt, limit: COLLECT_DUES_MAX })
        const last = pairs.at(-1)
        if (last === undefined) break
        const dues = pairs.map(({ key }) => expiryEntryOf(key)).filter(({ dueMs }) => hasExpired(clock, nowMs, dueMs))
        if (dues.length > 0) await group.submit(collectRetained(nowMs, dues))
        total += dues.length
        gte = keyAfter(last.key)
      }
    }
    return total
  }
}

function* commandSlices(writes: readonly RetainedWrite[]): Generator<readonly RetainedWrite[], void> {
  let from = 0
  let bytes = 0
  for (const [index, { message }] of writes.entries()) {
    bytes += message === undefined ? 0 : message.payload.length + message.headers.length
    if (bytes < COMMAND_BYTES && index + 1 - from < COMMAND_WRITES_MAX && index + 1 < writes.length) continue
    yield writes.slice(from, index + 1)
    from = index + 1
    bytes = 0
  }
}
