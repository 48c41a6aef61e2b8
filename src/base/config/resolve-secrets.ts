// SPDX-License-Identifier: Apache-2.0
// Resolves the references in secret keys once all layers are read: only then is `data_path` known, and overridden values need no secrets.
import { messageOf } from '../error.ts'
import {
  type Environment,
  fillSecrets,
  hasReference,
  referencesIn,
  type SecretReference,
  secretOfFile,
  secretOfVariable,
  secretPath,
} from '../secret/reference.ts'
import type { ConfigError, Source } from './config-error.ts'
import type { Kind } from './key.ts'
import type { Row } from './read-tables.ts'
import { keysOf, rowPath, SCHEMA, snakeCase, tablesOf } from './schema.ts'
import { cellKey, type Setting, sourceInTable } from './setting.ts'
import { withHome } from './text/path-and-host.ts'

export interface SecretSources {
  readonly environment?: Environment
  /** Throws when the file cannot be read. */
  readonly readFile?: (path: string) => Uint8Array
  /**
   * For commands that run outside the node's environment: the keys that the command uses. In other keys, a reference that cannot be
   * resolved stays as it is. By default all keys are required.
   */
  readonly requiredSecrets?: readonly string[] | undefined
}

const isResolvedAtLoad = ({ secret }: Kind<unknown>): boolean => secret?.isDeferred === false

/** Replaces the settings that have references, and returns the problems of those that cannot be resolved. */
export function resolveSecrets(settings: Map<string, Setting>, sources: SecretSources): readonly ConfigError[] {
  const problems: ConfigError[] = []
  const dataPath = String(settings.get('data_path')?.value)
  const resolve = (path: string, kind: Kind<unknown>, text: string, source: Source): string => {
    const outcome = resolveText(kind, text, sources, dataPath)
    if (typeof outcome === 'string') return outcome
    if (sources.requiredSecrets?.includes(path) !== false)
      problems.push({ ...outcome, path, value: kind.format(text), nearest: undefined, source })
    return text
  }
  for (const { path, key } of keysOf(SCHEMA)) {
    const setting = settings.get(path)
    if (!isResolvedAtLoad(key) || typeof setting?.value !== 'string' || !hasReference(setting.value)) continue
    settings.set(path, { ...setting, value: resolve(path, key, setting.value, setting.source), written: setting.value })
  }
  for (const { path, tables } of tablesOf(SCHEMA)) {
    const setting = settings.get(path)
    const columns = Object.entries(tables.columns).filter(([, column]) => isResolvedAtLoad(column))
    if (setting === undefined || columns.length === 0) continue
    const writtenCells: Record<string, string> = {}
    const rows = (setting.value as readonly Row[]).map((row, index) => {
      let resolved = row
      for (const [name, column] of columns) {
        const text = row[name]
        if (typeof text !== 'string' || !hasReference(text)) continue
        const key = snakeCase(name)
        writtenCells[cellKey(index, name)] = text
        const value = resolve(`${rowPath(path, index)}.${key}`, column, text, sourceInTable(setting, index, key))
        resolved = Object.freeze({ ...resolved, [name]: value })
      }
      return resolved
    })
    if (Object.keys(writtenCells).length > 0) settings.set(path, { ...setting, value: Object.freeze(rows), writtenCells })
  }
  return problems
}

type Resolution = string | { readonly expected: string }

function resolveText({ secret, expected }: Kind<unknown>, text: string, sources: SecretSources, dataPath: string): Resolution {
  const values = new Map<string, string>()
  for (const reference of referencesIn(text)) {
    const value = read(reference, sources, dataPath)
    if (typeof value !== 'string') return value
    // For several keys an empty value turns the protection off.
    if (value.trim() === '') return { expected: `a secret, but ${reference.text} is empty` }
    values.set(reference.text, value)
  }
  const filled = fillSecrets(text, values)
  return secret?.pattern.test(filled) === true ? filled : { expected: `a reference that resolves to ${expected}` }
}

function read({ kind, name }: SecretReference, { environment = {}, readFile }: SecretSources, dataPath: string): Resolution {
  if (kind === 'env') return secretOfVariable(environment, name) ?? { expected: `the environment variable ${name}, which is not set` }
  const path = secretPath(dataPath, String(withHome(name, environment['HOME'])))
  const expected = `a readable file ${path}`
  try {
    return readFile === undefined ? { expected } : secretOfFile(name, readFile(path))
  } catch (error) {
    return { expected: `${expected} (${messageOf(error)})` }
  }
}
