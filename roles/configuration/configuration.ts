// SPDX-License-Identifier: Apache-2.0
// Loads the configuration from the file, environment and command line, at startup and on every reload.

import { parse, TomlError } from 'smol-toml'
import { formatConfigError } from '#base/config/config-error'
import { defaultConfigFile } from '#base/config/environment'
import { type ConfigFile, type LoadedConfig, loadConfig } from '#base/config/load'
import type { SecretSources } from '#base/config/resolve-secrets'
import { findInvisible } from '#base/config/text/stray-character'
import { explainSyntaxError } from '#base/config/text/toml-error'
import { messageOf } from '#base/error'
import { decodeText } from '#base/text/text-file'
import type { ConfigOptions } from '../arguments.ts'

export type ConfigResult =
  | ({ readonly kind: 'loaded' } & LoadedConfig)
  /** `problems` has one message per error. */
  | { readonly kind: 'refused'; readonly problems: readonly string[] }

export interface ConfigSources extends SecretSources {
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly readFile: (name: string) => Uint8Array
}

export function readConfig(options: ConfigOptions, sources: ConfigSources): ConfigResult {
  const { file: name = defaultConfigFile(sources.environment), settings, runtime } = options
  const file = name === undefined ? undefined : openFile(name, sources.readFile)
  if (typeof file === 'string') return { kind: 'refused', problems: [file] }
  const outcome = loadConfig({ ...sources, file, runtime, settings })
  return outcome.kind === 'loaded' ? outcome : { kind: 'refused', problems: outcome.problems.map(formatConfigError) }
}

/** Returns the parsed file, or an error message. */
function openFile(name: string, readFile: ConfigSources['readFile']): ConfigFile | string {
  let bytes: Uint8Array
  try {
    bytes = readFile(name)
  } catch (error) {
    return `cannot read ${name}: ${unreadable(error)}`
  }
  const reading = decodeText(bytes)
  if (reading.kind === 'refused') return `${name}:${reading.line}: ${reading.problem}`
  return parseConfigText(name, reading.text)
}

/** Returns the parsed file, or an error message. */
export function parseConfigText(name: string, text: string): ConfigFile | string {
  const invisible = findInvisible(text)
  if (invisible !== undefined) return `${name}:${invisible.line}: ${invisible.problem}`
  try {
    return { name, text, table: parse(text) }
  } catch (error) {
    if (!(error instanceof TomlError)) throw error
    const { line, problem } = explainSyntaxError(text, error.line, messageOf(error).split('\n', 1)[0] ?? '')
    return `${name}:${line}: ${problem}`
  }
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file; a relative path is resolved against the working directory',
  EISDIR: 'it is a directory: name the file in it',
  EACCES: 'permission denied: change its owner or its mode',
}

function unreadable(error: unknown): string {
  const code = String((error as { readonly code?: unknown }).code)
  return code in REASONS ? `${code}, ${REASONS[code]}` : messageOf(error)
}
