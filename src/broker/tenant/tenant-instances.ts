// SPDX-License-Identifier: Apache-2.0
// Runs an instance of the messaging stack for each tenant that is in use and not suspended, following the tenant table.

import { Backoff } from '#base/async/backoff'
import { sleep } from '#base/async/sleep'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { errorOf, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { Tenant } from '#contract/client/tenant-directory'
import type { TenantId } from '#contract/record/tenant'
import { noSuchTenant, type TenantTable } from './tenant-table.ts'

/** An instance starts once. A tenant that is resumed gets a new one. */
export interface TenantInstance {
  start(): Promise<void>
  /** May be called at any time, and repeatedly. Never rejects. */
  stop(): Promise<void>
  /** Takes the node's configuration, and resolves with the errors. */
  reload(config: Config): Promise<readonly string[]>
  /** Called once a second. */
  checkAlarms(): void
}

const RETRY = { initialMs: 500, maxMs: 30_000 }
/** More would delay the first ones, and the clients of `default`, when a node with many tenants starts. */
const STARTING_MAX = 8
/** How long a login or request waits for its tenant to start. */
const OPEN_MS_MAX = 10_000

interface Slot<Instance> {
  /** Set from the start until the stop has ended. */
  instance: Instance | undefined
  isRunning: boolean
  /** The instance was told to stop while it was starting. */
  isInterrupted: boolean
  /** Someone waits for the instance, so it starts out of turn. */
  readonly waiters: Set<() => void>
  readonly backoff: Backoff
  /** Resolves when the instance has started, or stopped again. Never rejects. */
  work: Promise<void> | undefined
}

export class TenantInstances<Instance extends TenantInstance> implements Component {
  readonly name = 'tenants'
  /** Listed before the broker of `default`, so that a shutdown drains the clients of all tenants at once and waits for them here. */
  readonly drained: Component = { name: 'tenant shutdown', start: async () => {}, stop: () => this.#settled() }
  /** Listed before this component, so that no instance starts with settings of the node that the cluster overrides. */
  readonly configuration: Component = {
    name: 'tenant configuration',
    start: async () => {},
    stop: async () => {},
    reload: (config) => this.#reload(config),
  }
  readonly #ports: Pick<Ports, 'clock' | 'logger' | 'crash'>
  readonly #table: TenantTable
  readonly #create: (tenant: Tenant, config: Config) => Instance
  readonly #slots = new Map<TenantId, Slot<Instance>>()
  /** The tenants that wait for their turn to start. */
  readonly #queued = new Set<TenantId>()
  #startingCount = 0
  #config: Config
  #phase: 'new' | 'running' | 'stopping' = 'new'

  constructor(
    { clock, logger, crash }: Pick<Ports, 'clock' | 'logger' | 'crash'>,
    config: Config,
    table: TenantTable,
    create: (tenant: Tenant, config: Config) => Instance,
  ) {
    this.#ports = { clock, crash, logger: logger.scope('tenant') }
    this.#config = config
    this.#table = table
    this.#create = create
    table.watch((id) => this.#reconcile(id))
  }

  /** Does not wait for the instances: a tenant's trouble must not keep the node from serving the others. */
  async start(): Promise<void> {
    this.#phase = 'running'
    for (const { id } of this.#table.all()) this.#reconcile(id)
  }

  async stop(): Promise<void> {
    this.#phase = 'stopping'
    for (const id of [...this.#slots.keys()]) this.#reconcile(id)
  }

  async #reload(config: Config): Promise<void> {
    this.#config = config
    const problems: string[] = []
    for (const [id, instance] of this.running())
      for (const problem of await instance.reload(config)) problems.push(`${this.#table.numbered(id)?.name}: ${problem}`)
    if (problems.length > 0) throw new PlatformError(ERROR_CODES.configInvalid, problems.join('; '))
  }

  reportAlarms(): void {
    for (const [, instance] of this.running()) instance.checkAlarms()
  }

  *running(): Iterable<readonly [TenantId, Instance]> {
    for (const [id, { instance, isRunning }] of this.#slots) if (isRunning && instance !== undefined) yield [id, instance]
  }

  /** Starts nothing. */
  ifRunning(id: TenantId): Instance | undefined {
    const slot = this.#slots.get(id)
    return slot?.isRunning === true ? slot.instance : undefined
  }

  /** Whether an instance of the tenant exists in this process, even one that is starting or stopping. */
  has(id: TenantId): boolean {
    return this.#slots.get(id)?.instance !== undefined
  }

  /** Resolves once the suspended and deleted tenants have no clients in this process. */
  async inactiveStopped(): Promise<void> {
    const inactive = [...this.#slots].filter(([id]) => this.#table.numbered(id)?.state !== 'active')
    await Promise.all(inactive.map(([, { instance }]) => instance?.stop()))
  }

  /** Starts the tenant on all nodes if this is its first use. Rejects with notFound, with conflict if it is suspended, or retriably. */
  async open(name: string): Promise<Instance> {
    if (this.#table.named(name) === undefined) await this.#table.upToDate()
    if (!this.#active(name).isUsed) await this.#table.markUsed(name)
    const deadlineMs = this.#ports.clock.monotonic() + OPEN_MS_MAX
    for (;;) {
      const { id } = this.#active(name)
      const slot = this.#slotOf(id)
      if (slot.isRunning && slot.instance !== undefined) return slot.instance
      const leftMs = deadlineMs - this.#ports.clock.monotonic()
      if (leftMs <= 0) throw new PlatformError(ERROR_CODES.notReady, `the tenant '${name}' is still starting on this node`)
      await this.#nextChange(id, slot, leftMs)
    }
  }

  #active(name: string): Tenant {
    const tenant = this.#table.named(name)
    if (this.#phase === 'stopping') throw new PlatformError(ERROR_CODES.stopping, 'the node is stopping')
    if (tenant === undefined) throw noSuchTenant(name)
    if (tenant.state === 'suspended') throw new PlatformError(ERROR_CODES.conflict, `the tenant '${name}' is suspended`)
    return tenant
  }

  #nextChange(id: TenantId, { waiters }: Slot<Instance>, withinMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel()
        waiters.delete(wake)
        resolve()
      }
      const timer = this.#ports.clock.after(withinMs, wake)
      waiters.add(wake)
      this.#reconcile(id)
    })
  }

  #slotOf(id: TenantId): Slot<Instance> {
    let slot = this.#slots.get(id)
    if (slot === undefined) {
      slot = {
        instance: undefined,
        isRunning: false,
        isInterrupted: false,
        waiters: new Set(),
        backoff: new Backoff(RETRY),
        work: undefined,
      }
      this.#slots.set(id, slot)
    }
    return slot
  }

  #reconcile(id: TenantId): void {
    if (this.#phase === 'new') return
    const tenant = this.#table.numbered(id)
    if (this.#phase === 'running' && tenant?.state === 'active' && tenant.isUsed) this.#ensureStarted(tenant)
    else this.#ensureStopped(id)
  }

  #ensureStarted(tenant: Tenant): void {
    const slot = this.#slotOf(tenant.id)
    if (slot.isRunning || slot.work !== undefined) return
    if (this.#startingCount >= STARTING_MAX && slot.waiters.size === 0) this.#queued.add(tenant.id)
    else this.#run(tenant.id, slot, this.#start(tenant, slot))
  }

  #ensureStopped(id: TenantId): void {
    const slot = this.#slots.get(id)
    if (slot === undefined) return
    this.#queued.delete(id)
    for (const wake of slot.waiters) wake()
    const { instance, isRunning, work } = slot
    slot.isRunning = false
    if (isRunning) this.#run(id, slot, this.#stop(slot))
    else if (work === undefined) this.#slots.delete(id)
    else {
      slot.isInterrupted = true
      void instance?.stop()
    }
  }

  #run(id: TenantId, slot: Slot<Instance>, work: Promise<void>): void {
    slot.work = work.then(
      () => {
        slot.work = undefined
        this.#reconcile(id)
        if (slot.isRunning) for (const wake of slot.waiters) wake()
      },
      (error: unknown) => this.#ports.crash(errorOf(error)),
    )
  }

  async #start(tenant: Tenant, slot: Slot<Instance>): Promise<void> {
    const { clock, logger } = this.#ports
    const config = this.#config
    const instance = this.#create(tenant, config)
    slot.instance = instance
    slot.isInterrupted = false
    this.#queued.delete(tenant.id)
    this.#startingCount++
    try {
      await instance.start()
      if (config !== this.#config) await instance.reload(this.#config)
      slot.isRunning = !slot.isInterrupted
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if (!slot.isInterrupted) logger.log('warn', 'a tenant could not start yet', { tenant: tenant.name, reason: error.message })
    } finally {
      this.#startingCount--
      for (const next of this.#queued) if (this.#startingCount < STARTING_MAX) this.#ensureQueued(next)
    }
    if (slot.isRunning) return slot.backoff.reset()
    await this.#stop(slot)
    if (!slot.isInterrupted) await sleep(clock, slot.backoff.next())
  }

  #ensureQueued(id: TenantId): void {
    this.#queued.delete(id)
    this.#reconcile(id)
  }

  async #stop(slot: Slot<Instance>): Promise<void> {
    await slot.instance?.stop()
    slot.instance = undefined
  }

  async #settled(): Promise<void> {
    await this.stop()
    await Promise.all([...this.#slots.values()].map(({ instance }) => instance?.stop()))
  }
}
