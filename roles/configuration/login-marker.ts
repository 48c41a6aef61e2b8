// SPDX-License-Identifier: Apache-2.0
// Keeps anonymous clients out after the last user or authentication source has left the configuration. An empty file in the data
// directory records that logins were required, and replaces the default of security.allow_anonymous until that key is set to true.
import type { Component } from '#base/component'
import { hasConfiguredLogins } from '#base/config/authentication'
import type { LoadedConfig } from '#base/config/load'
import { buildConfig, type Config } from '#base/config/schema'
import { isPlatformError } from '#base/error'
import type { Disk } from '#base/port/disk'
import type { FileReader } from '#base/port/file-reader'
import type { Logger } from '#base/port/logger'
import { replaceFile } from '#base/replace-file'
import type { RereadConfig } from './reloader.ts'

const FILE = 'logins-required'
const KEY = 'security.allow_anonymous'

export class LoginMarker {
  #isSet = false
  #isOnDisk = false

  async load(files: FileReader, dataPath: string): Promise<void> {
    this.#isOnDisk = (await files.stamp(`${dataPath}/${FILE}`)) !== undefined
    this.#isSet = this.#isOnDisk
  }

  applyTo<Loaded extends LoadedConfig>(loaded: Loaded): Loaded {
    if (!this.#isSet || hasConfiguredLogins(loaded.config) || loaded.settings.get(KEY)?.source.kind !== 'default') return loaded
    const settings = new Map(loaded.settings).set(KEY, { value: false, source: { kind: 'stored', name: 'the users that this node had' } })
    return { ...loaded, settings, config: buildConfig((path) => settings.get(path)?.value) }
  }

  /** Follows the configuration in effect. A full disk does not stop the node: the next reload or start writes the file. */
  component(disk: Disk, logger: Logger, initial: Config): Component {
    const reload = async (config: Config): Promise<void> => {
      this.#isSet = !config.security.allowAnonymous && (this.#isSet || hasConfiguredLogins(config))
      if (this.#isSet === this.#isOnDisk) return
      try {
        await (this.#isSet ? replaceFile(disk, FILE, Buffer.alloc(0)) : disk.remove(FILE))
        this.#isOnDisk = this.#isSet
      } catch (error) {
        if (!isPlatformError(error)) throw error
        logger.log('warn', 'cannot record whether this node requires logins', { error: error.message, advice: `set ${KEY}` })
      }
    }
    return { name: 'login marker', start: () => reload(initial), stop: async () => {}, reload }
  }

  /** Applies the marker to all that `read` returns. */
  wrap(read: RereadConfig): RereadConfig {
    return async (running, runtime) => {
      const result = await read(running, runtime)
      return result.kind === 'loaded' ? this.applyTo(result) : result
    }
  }
}
