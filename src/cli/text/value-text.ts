// SPDX-License-Identifier: Apache-2.0
// Formats admin API values for display. All output is escaped for the terminal.

import { formatRfc3339, parseRfc3339 } from '#base/text/rfc3339'
import { isValueObject } from '#base/value/value'
import { Table } from './table.ts'
import { printable, printableJson } from './terminal-text.ts'

export type ValueForm = 'text' | 'number' | 'bytes' | 'seconds' | 'ago' | 'time' | 'flag'

/** Formats a table cell; a missing value is '-'. */
export function cellText(value: unknown, form: ValueForm, nowMs: number): string {
  if (value === undefined || value === null || value === '') return '-'
  switch (form) {
    case 'bytes':
      return typeof value === 'number' ? sizeText(value) : plainText(value)
    case 'seconds':
      return typeof value === 'number' ? durationText(value) : plainText(value)
    case 'ago':
      return agoText(value, nowMs) ?? plainText(value)
    case 'time':
      return timeText(value) ?? plainText(value)
    case 'flag':
      return value === true ? 'yes' : 'no'
    case 'text':
    case 'number':
      return plainText(value)
  }
}

/** Formats an object with one line per field, indenting nested values. */
export function recordText(record: unknown, nowMs: number, indent = ''): string {
  if (!isValueObject(record)) return `${indent}${plainText(record)}\n`
  const entries = Object.entries(record)
  const width = Math.max(0, ...entries.map(([name]) => printable(name).length))
  return entries.map(([name, value]) => memberText(`${indent}${printable(name).padEnd(width)}`, name, value, nowMs, `${indent}  `)).join('')
}

function memberText(label: string, name: string, value: unknown, nowMs: number, indent: string): string {
  if (Array.isArray(value)) {
    if (value.length === 0) return `${label}  none\n`
    if (value.every((item) => !isValueObject(item) && !Array.isArray(item))) {
      return value.length === 1
        ? `${label}  ${plainText(value[0])}\n`
        : `${label.trimEnd()}\n${value.map((item) => `${indent}${plainText(item)}\n`).join('')}`
    }
    return `${label.trimEnd()}\n${listText(value, indent)}`
  }
  if (isValueObject(value)) {
    const isFlat = Object.values(value).every((item) => !isValueObject(item) && !Array.isArray(item))
    return isFlat ? `${label}  ${inlineText(value)}\n` : `${label.trimEnd()}\n${recordText(value, nowMs, indent)}`
  }
  const ago = name.endsWith('At') ? agoText(value, nowMs) : undefined
  const text = ago === undefined ? plainText(value) : `${timeText(value)} (${ago})`
  return `${label}  ${text}\n`
}

/** Formats one line per entry, as a table if the entries have the same fields. */
function listText(entries: readonly unknown[], indent: string): string {
  const records = entries.filter(isValueObject)
  const names = Object.keys(records[0] ?? {})
  const isTable = records.length > 1 && entries.every((entry) => isValueObject(entry) && Object.keys(entry).join() === names.join())
  if (!isTable) return entries.map((entry) => `${indent}${inlineText(entry)}\n`).join('')
  const isNumber = (name: string): boolean => records.every((record) => typeof record[name] === 'number')
  const headings = names.map((name) => ({ text: printable(name), isNumber: isNumber(name) }))
  const rows = records.map((record) => names.map((name) => plainText(record[name])))
  return new Table(headings, undefined).render(rows).replaceAll(/^(?=.)/gm, indent)
}

const inlineText = (value: unknown): string =>
  isValueObject(value)
    ? Object.entries(value)
        .map(([name, item]) => `${printable(name)} ${plainText(item)}`)
        .join(', ')
    : plainText(value)

function plainText(value: unknown): string {
  if (value === undefined || value === null) return '-'
  if (value === true) return 'yes'
  if (value === false) return 'no'
  if (typeof value === 'string') return printable(value)
  if (Array.isArray(value)) {
    if (value.length === 0) return '-'
    return value.every((item) => typeof item !== 'object') ? value.map(plainText).join(', ') : printableJson(value)
  }
  return isValueObject(value) ? tableText(value) : String(value)
}

/** Uses the command-line syntax: filter=sensors/# max_age=1h */
const tableText = (value: Readonly<Record<string, unknown>>): string =>
  Object.entries(value)
    .map(([name, item]) => `${printable(name)}=${typeof item === 'string' ? printable(item) : printableJson(item)}`)
    .join(' ')

const SIZES = ['B', 'KiB', 'MiB', 'GiB', 'TiB'] as const

function sizeText(bytes: number): string {
  let value = bytes
  let at = 0
  while (value >= 1024 && at < SIZES.length - 1) {
    value /= 1024
    at++
  }
  return `${at === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${SIZES[at]}`
}

const UNITS: readonly (readonly [string, number])[] = [
  ['d', 86_400],
  ['h', 3600],
  ['m', 60],
]

/** Shows the two largest units: '3d 4h'. */
function durationText(seconds: number): string {
  const at = UNITS.findIndex(([, unit]) => seconds >= unit)
  const [name, unit] = UNITS[at] ?? ['s', 1]
  const whole = `${Math.floor(seconds / unit)}${name}`
  const [nextName, nextUnit] = UNITS[at + 1] ?? ['s', 1]
  const rest = at === -1 ? 0 : Math.floor((seconds % unit) / nextUnit)
  return rest === 0 ? whole : `${whole} ${rest}${nextName}`
}

function agoText(value: unknown, nowMs: number): string | undefined {
  const ms = typeof value === 'string' ? parseRfc3339(value) : undefined
  if (ms === undefined) return undefined
  const seconds = Math.floor((nowMs - ms) / 1000)
  return seconds >= 0 ? `${durationText(seconds)} ago` : `in ${durationText(-seconds)}`
}

/** In UTC, without fractions of a second. */
function timeText(value: unknown): string | undefined {
  const ms = typeof value === 'string' ? parseRfc3339(value) : undefined
  return ms === undefined ? undefined : formatRfc3339(ms).replace('T', ' ').replace(/\.\d+/, '')
}
