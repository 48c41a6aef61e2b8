// SPDX-License-Identifier: Apache-2.0
// Reads the configuration again when it is asked to, and hands what may change to the node that runs.
import type { LoadedConfig } from '#base/config/load'
import { formatProblem } from '#base/config/problem'
import { planReload } from '#base/config/reload'
import { NO_RUNTIME_VALUES, type RuntimeValues } from '#base/config/runtime-keys'
import type { Config } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import type { ConfigReading } from './configuration.ts'

/** File, environment and arguments as they are now, with what was set at run time. */
export type ReadAgain = (running: LoadedConfig, runtime: RuntimeValues) => Promise<ConfigReading>

export interface Reloadable {
  /** What failed, a line for each; what could take the configuration over has done so. */
  reload(config: Config): Promise<readonly string[]>
}

export class Reloader {
  readonly #logger: Logger
  readonly #read: ReadAgain
  readonly #target: Reloadable
  #running: LoadedConfig
  #runtime = NO_RUNTIME_VALUES
  #isOpen = false
  #isBusy = false
  /** Told by the next reload what was wrong. */
  #waiting: ((problems: readonly string[]) => void)[] = []

  /** `running` is what the target was started with. `read` is also given what was set at run time. */
  constructor(logger: Logger, read: ReadAgain, target: Reloadable, running: LoadedConfig) {
    this.#logger = logger.scope('configuration')
    this.#read = read
    this.#target = target
    this.#running = running
  }

  /** What is in effect. */
  get running(): LoadedConfig {
    return this.#running
  }

  /** What was set at run time, as of the last reading. */
  get runtime(): RuntimeValues {
    return this.#runtime
  }

  /** What the target was given to run, when that is more than what was read. */
  complete(running: LoadedConfig, runtime = NO_RUNTIME_VALUES): void {
    this.#running = running
    this.#runtime = runtime
  }

  /** The target runs. What was requested before is done now. */
  open(): void {
    this.#isOpen = true
    this.#proceed()
  }

  /** One reload at a time. A request during one reads once more after it, however many there are: the file may have changed meanwhile. */
  request(): void {
    void this.take(this.#runtime)
  }

  /** The same, with what is set at run time from now on. Resolves with what was wrong; then the old configuration stays in force. */
  take(runtime: RuntimeValues): Promise<readonly string[]> {
    this.#runtime = runtime
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      this.#proceed()
    })
  }

  #proceed(): void {
    if (this.#isBusy || !this.#isOpen || this.#waiting.length === 0) return
    this.#isBusy = true
    const waiting = this.#waiting
    this.#waiting = []
    void this.#reload().then((problems) => {
      this.#isBusy = false
      for (const resolve of waiting) resolve(problems)
      this.#proceed()
    })
  }

  async #reload(): Promise<readonly string[]> {
    const next = await this.#read(this.#running, this.#runtime)
    if (next.kind === 'refused') return this.#refuse(next.problems)
    const { outcome, applied, deferred, fixed } = planReload(this.#running, next)
    for (const path of deferred) this.#logger.log('warn', `${path} changes with the next start`)
    for (const path of fixed) this.#logger.log('warn', `${path} is fixed: with another value the next start is refused`)
    if (outcome.kind === 'refused') return this.#refuse(outcome.problems.map(formatProblem))
    this.#running = outcome
    // Also when nothing has changed here: the files that keys name may have.
    const problems = await this.#target.reload(outcome.config)
    for (const problem of problems) this.#logger.log('error', 'a part of the node did not take the configuration over', { problem })
    this.#logger.log('info', 'reloaded', { changed: applied.length === 0 ? 'nothing' : applied.join(' ') })
    return problems
  }

  #refuse(problems: readonly string[]): readonly string[] {
    for (const problem of problems) this.#logger.log('error', 'not reloaded, the old one stays in force', { problem })
    return problems
  }
}
