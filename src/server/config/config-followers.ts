// SPDX-License-Identifier: Apache-2.0
// The components that act on the cluster's settings. They never see a reload of the node's own configuration, not even briefly.
import type { Component } from '#base/component'
import { isSame } from '#base/config/same-value'
import type { Config } from '#base/config/schema'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'

interface Follower {
  readonly component: Component
  isRunning: boolean
}

export class ConfigFollowers {
  readonly #logger: Logger
  readonly #followers: Follower[] = []
  /** What the components were constructed with. */
  readonly #initial: Config
  #config: Config
  #applying: Promise<unknown> = Promise.resolve()

  constructor(logger: Logger, config: Config) {
    this.#logger = logger
    this.#initial = this.#config = config
  }

  get areStarted(): boolean {
    return this.#followers.every(({ isRunning }) => isRunning)
  }

  /** Returns the components, each followed by a step that gives it the current configuration before the next one starts. */
  add(components: readonly Component[]): readonly Component[] {
    return components.flatMap((component) => (component.reload === undefined ? component : [component, this.#follow(component)]))
  }

  #follow(component: Component): Component {
    const follower = { component, isRunning: false }
    this.#followers.push(follower)
    return {
      name: `settings of ${component.name}`,
      reloadsInsteadOfNode: component,
      start: async () => {
        follower.isRunning = true
        if (this.#config !== this.#initial) await component.reload?.(this.#config)
      },
      stop: async () => {
        follower.isRunning = false
      },
    }
  }

  /** Applies a configuration if it differs from the current one. */
  update(config: Config): void {
    if (isSame(config, this.#config)) return
    void this.#apply(config).then((problems) => {
      for (const problem of problems) this.#logger.log('error', 'a component failed to apply the configuration', { problem })
    })
  }

  /** Applies a configuration even if it is unchanged, because the files that it refers to may have changed. */
  async reload(config: Config): Promise<void> {
    const problems = await this.#apply(config)
    if (problems.length > 0) throw new PlatformError(ERROR_CODES.configInvalid, problems.join('; '))
  }

  /** One pass runs at a time, and each component gets the newest configuration. */
  #apply(config: Config): Promise<readonly string[]> {
    this.#config = config
    const pass = this.#applying.then(async () => {
      const problems: string[] = []
      for (const follower of this.#followers) {
        try {
          if (follower.isRunning) await follower.component.reload?.(this.#config)
        } catch (error) {
          problems.push(`${follower.component.name}: ${messageOf(error)}`)
        }
      }
      return problems
    })
    this.#applying = pass
    return pass
  }
}
