// SPDX-License-Identifier: Apache-2.0
// Secrets of connectors. Connectors can be defined through the API, so their references are restricted: to variables that begin with
// CONNECTOR_, and to files directly in the directory 'secrets' of the data. Nothing else on the machine can be read through them.
import type { AllowedHosts } from '#base/allowed-hosts'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import { isUrl, MASK, maskEmbeddedPasswords, maskSecret, maskUrl } from '#base/secret/mask'
import { type Redact, redactor, secretsOfUrl } from '#base/secret/redaction'
import {
  type Environment,
  fillSecrets,
  hasMistypedReference,
  REFERENCE_EXPECTED,
  readSecrets,
  referencesIn,
  SECRETS_DIRECTORY,
  type SecretValues,
} from '#base/secret/reference'
import { readSecretFile, SECRET_FILE_NAME } from '../sink/secret-file.ts'

const VARIABLE_PREFIX = 'CONNECTOR_'
/** A placeholder of a template, which URLs and headers may hold beside references. */
const PLACEHOLDER = /\$\{(?!env\b|file\b)[a-z][^{}:]*\}(?!@)/g

type Table = Readonly<Record<string, unknown>>

export interface SecretStores {
  readonly disk: Pick<Disk, 'open'>
  readonly environment: Environment
  /** Set for a tenant, whose connectors are confined. */
  readonly allowedHosts: (() => AllowedHosts) | undefined
}

/** A value of a definition with its references resolved. Rejects with configInvalid when a secret is missing. */
export async function resolveSecrets(value: unknown, stores: SecretStores): Promise<unknown> {
  return filled(value, await secretsIn(value, stores))
}

/** A definition with its references resolved, and the redactor for its literal and resolved secrets. Rejects with configInvalid. */
export async function resolveTable(
  table: Table,
  secretKeys: readonly string[],
  stores: SecretStores,
): Promise<{ readonly resolved: Table; readonly redact: Redact }> {
  for (const key of ['url', ...secretKeys]) {
    const isTemplate = key === 'url' || isTable(table[key])
    const texts = stringsIn(table[key]).map((text) => (isTemplate ? text.replace(PLACEHOLDER, '') : text))
    if (texts.some(hasMistypedReference)) throw invalid(`${key}: expected ${REFERENCE_EXPECTED}`)
  }
  const values = await secretsIn(table, stores)
  const resolved = filled(table, values) as Table
  const inUrls = stringsIn(resolved)
    .filter((text) => isUrl(text) || text === resolved['url'])
    .flatMap(secretsOfUrl)
  return { resolved, redact: redactor([...values.values(), ...secretKeys.flatMap((key) => stringsIn(resolved[key])), ...inUrls]) }
}

/** Puts the references of `table` back into a value that was made from the resolved table. */
export async function withReferences(value: unknown, table: Table, stores: SecretStores): Promise<unknown> {
  const redactors = Array.from(await secretsIn(table, stores), ([reference, secret]) => redactor([secret], reference))
  return mapStrings(value, (text) => redactors.reduce((rest, redact) => redact(rest), text))
}

/** Why a reference in the value is not allowed; undefined when all are. */
export function referenceErrorIn(value: unknown): string | undefined {
  for (const { kind, name } of stringsIn(value).flatMap(referencesIn)) {
    if (kind === 'env' && !name.startsWith(VARIABLE_PREFIX))
      return `connectors get variables whose names begin with ${VARIABLE_PREFIX}, and '${name}' does not`
    if (kind === 'file' && !SECRET_FILE_NAME.test(name))
      return `'${name}' is no name of a file in the directory '${SECRETS_DIRECTORY}' of the data`
  }
  return undefined
}

async function secretsIn(value: unknown, { disk, environment }: SecretStores): Promise<SecretValues> {
  const problem = referenceErrorIn(value)
  if (problem !== undefined) throw invalid(problem)
  return await readSecrets(stringsIn(value), environment, (name) => readSecretFile(disk, name))
}

/** A definition as it may be shown: literal values of `secretKeys` and credentials in URLs are masked. */
export const withoutSecrets = (table: Table, secretKeys: readonly string[]): Table =>
  mapMembers(table, (value, key) =>
    mapStrings(value, secretKeys.includes(key) ? maskSecret : key === 'url' ? maskUrl : maskEmbeddedPasswords),
  )

/**
 * A definition that was read, edited and sent back: masked values that are unchanged get their secrets again. Throws configInvalid when a
 * mask is left, because it would become the secret.
 */
export function keepSecrets(table: Table, before: Table, secretKeys: readonly string[]): Table {
  const restore = (value: unknown, shown: unknown, stored: unknown): unknown => {
    if (isTable(value) && isTable(shown) && isTable(stored))
      return mapMembers(value, (member, key) => restore(member, shown[key], stored[key]))
    return JSON.stringify(value) === JSON.stringify(shown) ? stored : value
  }
  const restored = restore(table, withoutSecrets(before, secretKeys), before) as Table
  const isMasked = (key: string, text: string): boolean =>
    key === 'url' ? text.includes(MASK) : secretKeys.includes(key) ? text === MASK : text.includes(`:${MASK}@`)
  const masked = Object.keys(restored).find((key) => stringsIn(restored[key]).some((text) => isMasked(key, text)))
  if (masked !== undefined) throw invalid(`${masked}: "${MASK}" stands for a hidden secret; enter the secret again, or a reference to it`)
  return restored
}

const filled = (value: unknown, values: SecretValues): unknown => mapStrings(value, (text) => fillSecrets(text, values))

const isTable = (value: unknown): value is Table =>
  typeof value === 'object' && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value))

const mapMembers = (table: Table, map: (value: unknown, key: string) => unknown): Table =>
  Object.fromEntries(Object.entries(table).map(([key, value]) => [key, map(value, key)]))

function mapStrings(value: unknown, map: (text: string) => string): unknown {
  if (typeof value === 'string') return map(value)
  if (Array.isArray(value)) return value.map((member) => mapStrings(member, map))
  return isTable(value) ? mapMembers(value, (member) => mapStrings(member, map)) : value
}

export function stringsIn(value: unknown): readonly string[] {
  if (typeof value === 'string') return [value]
  return Array.isArray(value) || isTable(value) ? Object.values(value).flatMap(stringsIn) : []
}

const invalid = (message: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, message)
