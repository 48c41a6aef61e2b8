// SPDX-License-Identifier: Apache-2.0
// Migrates the stored settings of an installation that an earlier release created, before this node runs retention or connectors (D-3311).
//
// Every step is idempotent, and is recorded in the root group once it is complete. A node therefore resumes after a kill, several nodes may
// run a step at once, and a restored backup is migrated as far as it needs.
import { Backoff } from '#base/async/backoff'
import { Sleeper } from '#base/async/sleep'
import { THIS_RELEASE } from '#base/compatibility/releases'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { isCount } from '#base/text/json-shape'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { StoredSettings } from '#meta'
import { requiredEdits, valuesIn } from './file-edits.ts'
import { type MigrationDeps, STEPS, type Step, type StepContext, WHOLE_PACKS_STEP } from './steps.ts'

const RETRY = { initialMs: 100, maxMs: 5_000 }

export class Migration implements Component {
  readonly name = 'migration'
  /** For `ArchiveContext`. Valid on an engine once this component has started. */
  wholePacksBeforeMs = 0
  readonly #ports: Ports
  readonly #config: Config
  readonly #deps: MigrationDeps
  readonly #sleeper: Sleeper
  readonly #open = new Set<StoredSettings>()
  #isInterrupted = false

  constructor(ports: Ports, config: Config, deps: MigrationDeps) {
    this.#ports = { ...ports, logger: ports.logger.scope('migration') }
    this.#config = config
    this.#deps = deps
    this.#sleeper = new Sleeper(ports.clock)
  }

  /** Rejects with configInvalid, before anything is migrated, if the configuration file needs an edit. */
  async start(): Promise<void> {
    const { roles } = this.#config
    const { createdAtVersion } = this.#deps.meta.versions
    const steps = STEPS.filter(({ since, role }) => createdAtVersion < since && (role === undefined || roles.includes(role)))
    if (steps.length === 0) return
    for (const backoff = new Backoff(RETRY); ; await this.#sleeper.sleep(backoff.next())) {
      try {
        return await this.#withSettings(DEFAULT_TENANT, (root) => this.#migrate(root, steps))
      } catch (error) {
        if (!isPlatformError(error) || error.code === ERROR_CODES.configInvalid || this.#isInterrupted) throw error
        this.#ports.logger.log('warn', 'the migration is interrupted, and will continue', { reason: error.message })
      }
    }
  }

  interrupt(): void {
    this.#isInterrupted = true
    this.#deps.meta.interruptStart()
    for (const settings of this.#open) settings.close()
    this.#sleeper.wake()
  }

  async stop(): Promise<void> {}

  async #migrate(root: StoredSettings, steps: readonly Step[]): Promise<void> {
    const { clock, logger } = this.#ports
    const { meta, markData } = this.#deps
    const { clusterVersion } = meta.versions
    const edits = clusterVersion < THIS_RELEASE.version ? await requiredEdits(this.#config, valuesIn(root.kv)) : []
    if (edits.length > 0) throw new PlatformError(ERROR_CODES.configInvalid, edits.join('\n'))
    // No release below the floor may open half-migrated data.
    await meta.versions.raiseToFloor()
    await markData()
    const completed = root.tables.table('migrations', (value) => (isCount(value) ? (value as number) : undefined))
    const adoptions = root.tables.table('adopted-defaults', (value) => (value === true ? value : undefined))
    await Promise.all([completed, adoptions].map((table) => table.watch(() => {})))
    const context: StepContext = {
      ...this.#deps,
      ports: this.#ports,
      config: this.#config,
      adoptions,
      forEachTenant: (work) => this.#forEachTenant(work),
    }
    for (const { name, run } of steps) {
      if (completed.entries.has(name)) continue
      await run?.(context)
      if (await completed.add(name, Math.floor(clock.realtime()))) logger.log('info', 'completed a step of the migration', { step: name })
      await completed.refresh(name)
    }
    if (!adoptions.entries.has(WHOLE_PACKS_STEP)) this.wholePacksBeforeMs = completed.entries.get(WHOLE_PACKS_STEP) ?? 0
  }

  /** A tenant that was never used has stored nothing. */
  async #forEachTenant(work: Parameters<StepContext['forEachTenant']>[0]): Promise<void> {
    const { tenants } = this.#deps
    await tenants.upToDate()
    await this.#withSettings(DEFAULT_TENANT, (settings) => work(settings, undefined))
    for (const { id, name } of [...tenants.all()].filter(({ state, isUsed }) => isUsed && state !== 'deleting'))
      await this.#withSettings(id, (settings) => work(settings, name))
  }

  async #withSettings(tenant: TenantId, work: (settings: StoredSettings) => Promise<void>): Promise<void> {
    if (this.#isInterrupted) throw new PlatformError(ERROR_CODES.stopping, 'the node stops before the migration is complete')
    const settings = this.#deps.meta.openSettings(tenant)
    this.#open.add(settings)
    try {
      await work(settings)
    } finally {
      this.#open.delete(settings)
      settings.close()
    }
  }
}
