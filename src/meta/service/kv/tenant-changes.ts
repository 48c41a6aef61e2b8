// SPDX-License-Identifier: Apache-2.0
// Tells the watches of tenants when their spans have changed, so that a write costs nothing for the watches that it does not concern.
import type { KvOperation } from '#base/port/kv'
import type { KvRevision, KvSpan } from '#contract/client/kv-client'
import type { TenantId } from '#contract/record/tenant'
import type { AppliedSignal } from '../../applied-signal.ts'
import { type GroupKeys, isPairKey, keyOfPair } from '../../codec/key.ts'
import { decodeKvHead } from '../../codec/kv-codec.ts'
import { tenantOfKey } from '../../codec/tenant-codec.ts'

/** Whether a watch has history to read. A new watch has. */
export class SpanChanges {
  readonly span: KvSpan
  /** The span may have changed after this revision, but not between the last `take` and it. */
  #changedAfter: KvRevision | undefined = 0
  onChange: (() => void) | undefined

  constructor(span: KvSpan) {
    this.span = span
  }

  /** The revision up to which the watch can skip history. Undefined if the span has not changed since the last call. */
  take(): KvRevision | undefined {
    const revision = this.#changedAfter
    this.#changedAfter = undefined
    return revision
  }

  changed(after: KvRevision): void {
    this.#changedAfter ??= after
    this.onChange?.()
  }
}

export class TenantChanges {
  readonly #keys: GroupKeys
  readonly #watched = new Map<TenantId, Set<SpanChanges>>()
  readonly #stopListening: readonly (() => void)[]
  /** All changes up to this revision have been reported. It may lag, which only makes a watch read more. */
  #reported: KvRevision = 0

  constructor(keys: GroupKeys, signal: AppliedSignal) {
    this.#keys = keys
    let { replacements } = signal
    const afterSnapshot = (): void => {
      if (signal.isReplacing || signal.replacements === replacements) return
      replacements = signal.replacements
      for (const spans of this.#watched.values()) for (const changes of spans) changes.changed(this.#reported)
    }
    this.#stopListening = [signal.observeWrites((writes) => this.#onWrites(writes)), signal.listen(afterSnapshot)]
  }

  /** The span must lie within one tenant. */
  add(changes: SpanChanges): void {
    const tenant = tenantOfKey(changes.span.gte)
    this.#watched.set(tenant, (this.#watched.get(tenant) ?? new Set()).add(changes))
  }

  remove(changes: SpanChanges): void {
    const tenant = tenantOfKey(changes.span.gte)
    const spans = this.#watched.get(tenant)
    if (spans?.delete(changes) === true && spans.size === 0) this.#watched.delete(tenant)
  }

  stop(): void {
    for (const stopListening of this.#stopListening) stopListening()
  }

  #onWrites(writes: readonly KvOperation[]): void {
    if (this.#watched.size === 0) return
    const before = this.#reported
    for (const { key, value } of writes) {
      if (isPairKey(key)) this.#report(keyOfPair(key), before)
      else if (key.equals(this.#keys.kvHead)) this.#reported = decodeKvHead(value).revision
    }
  }

  #report(key: Buffer, before: KvRevision): void {
    for (const changes of this.#watched.get(tenantOfKey(key)) ?? []) if (isInSpan(key, changes.span)) changes.changed(before)
  }
}

export const isInSpan = (key: Buffer, { gte, lt }: KvSpan): boolean => key.compare(gte) >= 0 && (lt === undefined || key.compare(lt) < 0)
