// SPDX-License-Identifier: Apache-2.0
// Applies cluster-wide runtime settings to this process. Each change is a full reload, so the file is reread as well.

import { formatConfigError } from '#base/config/config-error'
import { aclDefaultErrors } from '#base/config/load'
import { planReload } from '#base/config/reload'
import type { RuntimeValues } from '#base/config/runtime-keys'
import { isSame } from '#base/config/same-value'
import type { Disk } from '#base/port/disk'
import type { ConfigTarget } from '#server'
import type { ConfigResult } from './configuration.ts'
import type { Reloader } from './reloader.ts'
import { writeRuntimeValues } from './runtime-values.ts'

export class RuntimeTarget implements ConfigTarget {
  readonly startedWith: RuntimeValues
  readonly #disk: Disk
  readonly #reloader: Reloader
  readonly #read: (values: RuntimeValues) => Promise<ConfigResult>
  readonly #whenReadable: ((version: number) => Promise<void>) | undefined

  /**
   * `read` reloads the file, environment and arguments with the given runtime settings. A worker gets the result from its node instead,
   * and `whenReadable` waits for that.
   */
  constructor(
    disk: Disk,
    reloader: Reloader,
    read: (values: RuntimeValues) => Promise<ConfigResult>,
    whenReadable?: (version: number) => Promise<void>,
  ) {
    this.#whenReadable = whenReadable
    this.startedWith = reloader.runtime
    this.#disk = disk
    this.#reloader = reloader
    this.#read = read
  }

  async check(values: RuntimeValues): Promise<readonly string[]> {
    const next = await this.#read(values)
    if (next.kind === 'refused') return next.problems
    const { outcome } = planReload(this.#reloader.running, next)
    if (outcome.kind === 'refused') return outcome.problems.map(formatConfigError)
    return aclDefaultErrors(this.#reloader.running).length > 0 ? [] : aclDefaultErrors(outcome).map(formatConfigError)
  }

  async apply(values: RuntimeValues): Promise<readonly string[]> {
    if (isSame(values, this.#reloader.runtime)) return []
    await writeRuntimeValues(this.#disk, values)
    await this.#whenReadable?.(values.version)
    return this.#reloader.applyRuntime(values)
  }
}
