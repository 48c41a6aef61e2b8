// SPDX-License-Identifier: Apache-2.0
// A node's access to the cluster's audit log. A change is applied only once its intent is durable, so a crash can lose its outcome but
// not its entry.
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { Ports } from '#base/port/ports'
import { MASK } from '#base/secret/mask'
import { maskSettings } from '#base/secret/mask-settings'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type AuditedChange, type AuditInput, type AuditRecorder, OUTCOME } from '#contract/client/audit'
import type { KvShards } from '#contract/client/kv-client'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import { type AuditEntry, hex, idPrefixAt, isOperator } from './entry.ts'
import { EntryFeed } from './entry-feed.ts'
import { type EntryPage, type EntryQuery, EntryStore } from './entry-store.ts'
import { EntryWriter, type Patience } from './entry-writer.ts'
import { type AuditEvent, EventCounter } from './event-counter.ts'
import { SpoolFile } from './spool-file.ts'

/** A change that would otherwise be applied is refused only after a long wait. */
const FOR_CHANGE: Patience = { clusterMs: 1_000, spoolMs: 9_000 }
const FOR_REPAIR: Patience = { clusterMs: 250, spoolMs: 750 }
const NAME_LENGTH_MAX = 256
/** One Kafka request can name many topics. */
const TARGET_LENGTH_MAX = { change: 32 * 1024, event: 1024 } as const

export class AuditLog implements AuditRecorder, Component {
  readonly name = 'audit log'
  readonly feed: EntryFeed
  readonly #clock: Ports['clock']
  readonly #random: Ports['random']
  readonly #nodeId: number
  readonly #tenants: Pick<TenantDirectory, 'named'>
  readonly #store: EntryStore
  readonly #writer: EntryWriter
  readonly #events: EventCounter
  #last = { timeMs: 0, counter: 0 }

  /** `disk` holds the spool file, and must survive a restart. */
  constructor(
    ports: Pick<Ports, 'clock' | 'random' | 'logger'>,
    nodeId: number,
    shards: KvShards,
    disk: Disk,
    tenants: Pick<TenantDirectory, 'named'>,
  ) {
    const { clock, logger } = ports
    const kv = shards.of('audit')
    this.#clock = clock
    this.#random = ports.random.stream('audit')
    this.#nodeId = nodeId
    this.#tenants = tenants
    this.#store = new EntryStore(kv)
    this.feed = new EntryFeed(kv, clock)
    this.#writer = new EntryWriter({ clock, logger: logger.scope('admin') }, this.#store, new SpoolFile(disk))
    this.#events = new EventCounter(clock, (input, outcome, count) => {
      const entry = { ...this.#entryOf(input), outcome, ...(count !== undefined && { count }) }
      void this.#writer.write({ kind: 'event', entry }, 'event', FOR_CHANGE)
    })
  }

  /** Starts after the metadata service. Entries that come earlier are spooled. */
  start(): Promise<void> {
    return this.#writer.open()
  }

  stop(): Promise<void> {
    this.#events.flush()
    return this.#writer.close(FOR_REPAIR)
  }

  warnings(): readonly string[] {
    const count = this.#writer.overdueCount
    return count === 0 ? [] : [`${count} entries are waiting on this node until the cluster can store them`]
  }

  async begin(input: AuditInput): Promise<AuditedChange> {
    const { isRepair = false } = input
    const entry = this.#entryOf(this.#withTenantId(input))
    const cancel = (): void => void this.#writer.write({ kind: 'cancelled', entry }, 'reserved', FOR_CHANGE)
    const patience = isRepair ? FOR_REPAIR : FOR_CHANGE
    const priority = !isOperator(entry) ? 'client' : isRepair ? 'reserved' : 'operator'
    const state = await this.#writer.write({ kind: 'intent', entry }, priority, patience)
    // A client must not be able to hide a deletion behind a flood of its own.
    if (state !== 'durable' && (!isRepair || (state === 'dropped' && priority === 'client'))) {
      if (state === 'pending') cancel()
      throw new PlatformError(ERROR_CODES.notReady, 'nothing was changed: neither the cluster nor this node can store the audit entry')
    }
    const finish = async (outcome: string): Promise<void> => {
      await this.#writer.write({ kind: 'finished', entry: { ...entry, outcome } }, 'reserved', { ...patience, spoolMs: FOR_REPAIR.spoolMs })
    }
    return { finish, cancel }
  }

  record(input: AuditInput, outcome: string): void {
    const [actor, target] = [clip(input.actor, NAME_LENGTH_MAX), clip(input.target, TARGET_LENGTH_MAX.event)]
    this.#events.add(this.#withTenantId({ ...input, actor, target }), outcome)
  }

  /** Sees what this node has recorded so far. */
  async find(query: EntryQuery): Promise<EntryPage> {
    await this.#writer.flush(FOR_CHANGE.clusterMs)
    return await this.#store.find(query)
  }

  /** Applies audit.max_age and audit.max_bytes while `isResponsible`, which should hold on one node. */
  retention(config: Config, isResponsible: () => boolean): Component {
    let limits = config.audit
    const checks = new PeriodicTask(this.#clock, config.engine.retention.checkInterval, async () => {
      if (isResponsible()) await this.feed.trim(limits).catch(ignoreFailure)
    })
    return {
      name: 'audit retention',
      start: async () => checks.start(),
      stop: async () => checks.stop(),
      reload: ({ audit }) => {
        limits = audit
      },
    }
  }

  #withTenantId(input: AuditInput): AuditEvent {
    return { ...input, tenantId: input.tenant === undefined ? undefined : this.#tenants.named(input.tenant)?.id }
  }

  #entryOf(event: AuditEvent): AuditEntry {
    const { tenant = 'default', tenantId, actor, login, address, api, action, target, parameters, before, after } = event
    const timeMs = Math.floor(this.#clock.realtime())
    this.#last = { timeMs, counter: timeMs === this.#last.timeMs ? this.#last.counter + 1 : 0 }
    return {
      id: idPrefixAt(timeMs) + hex(this.#last.counter & 0xffff, 4) + hex(this.#random.uint32(), 8),
      time: formatRfc3339(timeMs),
      tenant,
      ...(tenantId !== undefined && { tenantId }),
      actor: clip(actor, NAME_LENGTH_MAX),
      login,
      address: clip(address, NAME_LENGTH_MAX),
      node: this.#nodeId,
      api,
      action,
      target: clip(target, TARGET_LENGTH_MAX.change),
      ...(parameters !== undefined && { parameters: maskSettings(parameters) }),
      ...(before !== undefined && { before: maskSettings(before, event.publicFields) }),
      ...(after !== undefined && { after: maskSettings(after, event.publicFields) }),
      outcome: OUTCOME.unknown,
    }
  }
}

const clip = (text: string, lengthMax: number): string => (text.length > lengthMax ? text.slice(0, lengthMax) + MASK : text)
