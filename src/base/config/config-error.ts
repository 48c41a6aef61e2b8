// SPDX-License-Identifier: Apache-2.0
// Configuration errors and their formatting.

import { isUrl, MASK, maskUrl } from '../secret/mask.ts'
import { removalOf } from './removed-keys.ts'

/** Where a value comes from. */
export type Source =
  | { readonly kind: 'default' }
  | { readonly kind: 'file'; readonly file: string; readonly line: number | undefined }
  | { readonly kind: 'environment'; readonly variable: string }
  | { readonly kind: 'argument' }
  /** A cluster-wide runtime override. */
  | { readonly kind: 'runtime'; readonly version: number }
  /** Stored by the cluster; `name` identifies the record. */
  | { readonly kind: 'stored'; readonly name: string }

/** A violated cross-key constraint; `path` is the key to change. */
export interface Conflict {
  readonly path: string
  readonly expected: string
}

export interface ConfigError {
  /** 'mqtt.max_qos'. */
  readonly path: string
  /** The value for display. Undefined if the key is missing, or unknown and so possibly a password. */
  readonly value: string | undefined
  /** Completes 'expected …'; undefined when the key itself is unknown. */
  readonly expected: string | undefined
  /** The suggested replacement for an unknown key. */
  readonly nearest: string | undefined
  readonly source: Source
}

/** 'config.toml:12', 'ROBUSTMQ_MQTT__MAX_QOS', '--set', "topic settings 'raw'", 'default'. */
export function formatSource(source: Source): string {
  switch (source.kind) {
    case 'default':
      return 'default'
    case 'file':
      return source.line === undefined ? source.file : `${source.file}:${source.line}`
    case 'environment':
      return source.variable
    case 'argument':
      return '--set'
    case 'runtime':
      return `set at run time (version ${source.version})`
    case 'stored':
      return source.name
  }
}

/** One line: where, which key, which value, what was expected. */
export function formatConfigError({ path, value, expected, nearest, source }: ConfigError): string {
  const location = `${formatSource(source)}: ${path}`
  if (expected !== undefined) return `${location}${value === undefined ? ' is missing' : ` = ${value}`}: expected ${expected}`
  const removal = removalOf(path)
  if (removal !== undefined) return `${location}: ${removal}`
  return nearest === undefined ? `${location}: there is no such key` : `${location}: there is no such key, did you mean ${nearest}?`
}

/** Shows only the type of a value that might be a misplaced password. */
export const showShape = (value: unknown): string =>
  typeof value === 'number' || typeof value === 'boolean' ? String(value) : Array.isArray(value) ? '[…]' : isText(value) ? '"…"' : '{…}'

const isText = (value: unknown): value is string => typeof value === 'string'

const VALUE_CHARACTERS_MAX = 80

/** Secrets also turn up in the wrong key: a URL in place of a host, a private key in place of its path, tables in place of a value. */
function masked(key: string, value: unknown): unknown {
  if (!isText(value)) return value
  const isTableMember = /\D/.test(key)
  return isTableMember || value.includes('PRIVATE KEY') ? MASK : isUrl(value) ? maskUrl(value) : value
}

/** Formats a value for an error message, masked and truncated. */
export function showValue(value: unknown): string {
  const shown =
    typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Date) ? '{…}' : JSON.stringify(value, masked)
  return shown.length <= VALUE_CHARACTERS_MAX ? shown : `${shown.slice(0, VALUE_CHARACTERS_MAX)}…`
}
