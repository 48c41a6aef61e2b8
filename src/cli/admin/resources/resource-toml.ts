// SPDX-License-Identifier: Apache-2.0
// Reads and writes resource files: TOML with a `version`, and one [[RESOURCE]] table per item. An item of another tenant names it.
import { tomlLocations } from '#base/config/text/toml-lines'
import { isJsonObject } from '#base/text/json'
import { type FileEntry, RESOURCE_FILE_BYTES_MAX } from '#contract/resource/resource-file'
import { formatTable } from '../../text/toml.ts'
import { usageError } from '../item-file.ts'
import type { Shell } from '../shell.ts'

const VERSION = 1

export const formatResourceFile = (entries: readonly FileEntry[]): string =>
  `version = ${VERSION}\n${entries.map(({ resource, tenant, item }) => formatTable(`[[${resource}]]`, { tenant, ...item })).join('')}`

export interface LocatedEntry {
  readonly entry: FileEntry
  /** 'FILE:LINE' of a key of the item, or of the nearest table around it. */
  locate(path: readonly string[]): string
}

export async function readResourceFile(shell: Shell, file: string): Promise<readonly LocatedEntry[]> {
  // Git may check the file out with CRLF, which would change its multi-line strings.
  const text = (await shell.readText(file, RESOURCE_FILE_BYTES_MAX)).replaceAll('\r\n', '\n')
  const { version, ...lists } = shell.parseToml(file, text)
  let lines: ReadonlyMap<string, number> | undefined
  const locate = (path: readonly (string | number)[]): string => {
    if (path.length === 0) return file
    lines ??= new Map(tomlLocations(text).map(({ path, line }) => [path, line]))
    const indexed = path.map((part, at) => (at > 0 && /^\d+$/.test(String(part)) ? `[${part}]` : `.${part}`))
    const line = lines.get(indexed.join('').slice(1))
    return line === undefined ? locate(path.slice(0, -1)) : `${file}:${line}`
  }
  if (version !== VERSION) throw usageError(`${locate(['version'])}: expected "version = ${VERSION}" above the first table`)
  return Object.entries(lists).flatMap(([resource, tables]) => {
    if (!Array.isArray(tables) || !tables.every(isJsonObject))
      throw usageError(`${locate([resource])}: ${resource}: expected tables in double brackets, such as [[${resource}]]`)
    return tables.map(({ tenant, ...item }, index): LocatedEntry => {
      if (hasInfinity(item)) throw usageError(`${locate([resource, index])}: ${resource}: expected finite numbers`)
      return { entry: { resource, tenant: tenant as string | undefined, item }, locate: (path) => locate([resource, index, ...path]) }
    })
  })
}

/** JSON would turn it into null, which a file writes as nan. */
const hasInfinity = (value: unknown): boolean =>
  typeof value === 'object' && value !== null
    ? Object.values(value).some(hasInfinity)
    : typeof value === 'number' && Math.abs(value) === Number.POSITIVE_INFINITY
