// SPDX-License-Identifier: Apache-2.0
// Lists a data directory, to show that a refused start or a check has changed nothing.
import { readdirSync, statSync } from 'node:fs'

/** The size and modification time of each file. The tests rewrite the configuration file at every start. */
export const listing = (directory: string): readonly string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => name !== 'config.toml')
    .map((name) => {
      const { size, mtimeMs } = statSync(`${directory}/${name}`)
      return `${name} ${size} ${mtimeMs}`
    })
