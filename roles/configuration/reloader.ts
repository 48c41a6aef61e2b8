// SPDX-License-Identifier: Apache-2.0
// Reloads the configuration on request and applies the reloadable keys to the running node.

import { formatConfigError } from '#base/config/config-error'
import type { LoadedConfig } from '#base/config/load'
import { planReload } from '#base/config/reload'
import { NO_RUNTIME_VALUES, type RuntimeValues } from '#base/config/runtime-keys'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { ResolveConfig } from '#contract/change/config-change'
import { changedKeys, declaredEffects } from '#contract/change/key-effects'
import { type AuditRecorder, OUTCOME } from '#contract/client/audit'
import type { ConfigResult } from './configuration.ts'
import { hiddenEdits, hiddenValues } from './hidden-values.ts'
import { RELOAD, reloadEntry } from './reload-entry.ts'

/** Rereads the file, environment and arguments, and overlays the runtime settings. */
export type RereadConfig = (running: LoadedConfig, runtime: RuntimeValues) => Promise<ConfigResult>

export interface Reloadable {
  /** Returns one message per component that failed. All other components have applied the configuration. */
  reload(config: Config): Promise<readonly string[]>
}

export class Reloader {
  /** Set once the node is composed. */
  audit: AuditRecorder | undefined
  readonly #logger: Logger
  readonly #read: RereadConfig
  readonly #target: Reloadable
  #running: LoadedConfig
  #runtime = NO_RUNTIME_VALUES
  #isOpen = false
  #isBusy = false
  /** The next reload was requested by a signal, and not only by new runtime settings. */
  #isRequested = false
  /** Callers waiting for the result of the next reload. */
  #waiting: ((problems: readonly string[]) => void)[] = []

  /** `running` is the configuration that the target started with. */
  constructor(logger: Logger, read: RereadConfig, target: Reloadable, running: LoadedConfig) {
    this.#logger = logger.scope('configuration')
    this.#read = read
    this.#target = target
    this.#running = running
  }

  /** The configuration in effect. */
  get running(): LoadedConfig {
    return this.#running
  }

  /** The most recent runtime settings. */
  get runtime(): RuntimeValues {
    return this.#runtime
  }

  /** Records the configuration as completed during startup, for example with an assigned id. */
  complete(running: LoadedConfig, runtime: RuntimeValues): void {
    this.#running = running
    this.#runtime = runtime
    for (const warning of hiddenValues(running)) this.#logger.log('warn', warning)
  }

  /** Enables reloads once the target is running, and performs any that was requested earlier. */
  open(): void {
    this.#isOpen = true
    this.#reloadIfRequested()
  }

  /** Reloads run one at a time. Requests during a reload coalesce into one more, because the file may have changed again. */
  request(): void {
    this.#isRequested = true
    void this.applyRuntime(this.#runtime)
  }

  /** Reloads with new runtime settings and returns the errors. An invalid configuration leaves the old one in effect. */
  applyRuntime(runtime: RuntimeValues): Promise<readonly string[]> {
    this.#runtime = runtime
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      this.#reloadIfRequested()
    })
  }

  /** Reads what `applyRuntime` would, and applies nothing. */
  async preview(runtime: RuntimeValues): ReturnType<ResolveConfig> {
    const before = this.#running.config
    const next = await this.#read(this.#running, runtime)
    if (next.kind === 'refused') throw new PlatformError(ERROR_CODES.configInvalid, next.problems.join('\n'))
    return { before, after: next.config, isSet: (path) => (next.settings.get(path)?.source.kind ?? 'default') !== 'default' }
  }

  #reloadIfRequested(): void {
    if (this.#isBusy || !this.#isOpen || this.#waiting.length === 0) return
    this.#isBusy = true
    const waiting = this.#waiting
    this.#waiting = []
    void this.#reload().then((problems) => {
      this.#isBusy = false
      for (const resolve of waiting) resolve(problems)
      this.#reloadIfRequested()
    })
  }

  async #reload(): Promise<readonly string[]> {
    const isRequested = this.#isRequested
    this.#isRequested = false
    const next = await this.#read(this.#running, this.#runtime)
    if (next.kind === 'refused') return this.#refuse(next.problems, isRequested)
    const { outcome, applied, deferred, fixed } = planReload(this.#running, next)
    for (const warning of hiddenEdits(this.#running, next)) this.#logger.log('warn', warning)
    for (const path of deferred) this.#logger.log('warn', `${path} takes effect after a restart`)
    for (const path of fixed) this.#logger.log('warn', `${path} is fixed: the node will not restart with a different value`)
    if (outcome.kind === 'refused') return this.#refuse(outcome.problems.map(formatConfigError), isRequested)
    // Runtime settings have an entry of the request that set them, but they also make the node pick up an edited file.
    const edited = applied.filter((path) => [this.#running, outcome].every(({ settings }) => settings.get(path)?.source.kind !== 'runtime'))
    const change = isRequested || edited.length > 0 ? await this.audit?.begin(reloadEntry(this.#running, outcome, edited)) : undefined
    for (const { kind, message } of changedKeys(this.#running.config, outcome.config, applied).flatMap(declaredEffects))
      this.#logger.log('warn', message, { effect: kind })
    this.#running = outcome
    // Runs even if no key changed, because referenced files such as certificates may have.
    const problems = await this.#target.reload(outcome.config)
    for (const problem of problems) this.#logger.log('error', 'a component failed to apply the configuration', { problem })
    this.#logger.log('info', 'reloaded', { changed: applied.length === 0 ? 'nothing' : applied.join(' ') })
    void change?.finish(problems.length === 0 ? OUTCOME.done : OUTCOME.partial)
    return problems
  }

  #refuse(problems: readonly string[], isRequested: boolean): readonly string[] {
    if (isRequested) this.audit?.record(RELOAD, ERROR_CODES.configInvalid.name)
    for (const problem of problems) this.#logger.log('error', 'not reloaded, the previous configuration stays in effect', { problem })
    return problems
  }
}
