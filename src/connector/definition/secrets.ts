// SPDX-License-Identifier: Apache-2.0
// Secrets of connectors stand outside of their definitions, which only refer to them: '${env:CONNECTOR_PG}' is a variable of the environment of the node, '${file:pg}' the file
// 'secrets/pg' in its data directory. Nothing else of the machine can be read in this way, whoever may create connectors.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import { fillSecrets, SECRET_REFERENCE, SECRETS_DIRECTORY } from '#base/text/secret-reference'

/** Variables whose names begin with it are for connectors. */
export const VARIABLE_PREFIX = 'CONNECTOR_'

const BYTES_MAX = 64 * 1024
const HIDDEN = '…'

export interface SecretPlaces {
  readonly disk: Pick<Disk, 'open'>
  /** Of the process. */
  readonly environment: Readonly<Record<string, string | undefined>>
}

/** A value of a definition with all secrets in their places. Rejects with configInvalid when one is not there. */
export async function resolveSecrets(value: unknown, places: SecretPlaces): Promise<unknown> {
  if (typeof value === 'string') return await fillSecrets(value, (kind, name) => secretOf(kind, name, places))
  if (Array.isArray(value)) return await Promise.all(value.map((member) => resolveSecrets(member, places)))
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).map(async ([name, member]) => [name, await resolveSecrets(member, places)] as const)
  return Object.fromEntries(await Promise.all(entries))
}

/** Why there can be no such secret on any node. */
function misnamed(kind: string, name: string): string | undefined {
  if (kind === 'env')
    return name.startsWith(VARIABLE_PREFIX)
      ? undefined
      : `connectors get variables whose names begin with ${VARIABLE_PREFIX}, and '${name}' does not`
  return /^\w[\w.-]{0,127}$/.test(name) ? undefined : `'${name}' is no name of a file in the directory '${SECRETS_DIRECTORY}' of the data`
}

/** The same for the first such secret that a value of a definition refers to. */
export function misnamedIn(value: unknown): string | undefined {
  for (const [, kind = '', name = ''] of JSON.stringify(value).matchAll(SECRET_REFERENCE)) {
    const problem = misnamed(kind, name.trim())
    if (problem !== undefined) return problem
  }
  return undefined
}

async function secretOf(kind: string, name: string, { disk, environment }: SecretPlaces): Promise<string> {
  const problem = misnamed(kind, name)
  if (problem !== undefined) throw invalid(problem)
  if (kind === 'env') {
    const value = Object.hasOwn(environment, name) ? environment[name] : undefined
    if (value === undefined) throw invalid(`this node was started without the variable ${name}`)
    return value
  }
  const path = `${SECRETS_DIRECTORY}/${name}`
  try {
    const file = await disk.open(path, 'open')
    try {
      return (await file.read(0, BYTES_MAX)).toString().trimEnd()
    } finally {
      await file.close()
    }
  } catch (error) {
    if (!isPlatformError(error)) throw error
    throw invalid(`the data directory of this node has no file '${path}' that can be read`)
  }
}

const invalid = (message: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, message)

/** A definition as it may be shown: `secret` keys keep what only refers to a secret, and passwords in addresses are left out. */
export function withoutSecrets(table: Readonly<Record<string, unknown>>, secret: readonly string[]): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(table).map(([name, value]) => [name, shown(value, secret.includes(name))]))
}

function shown(value: unknown, isSecret: boolean): unknown {
  if (typeof value === 'string') {
    const refers = value.search(SECRET_REFERENCE) !== -1
    return isSecret && !refers ? HIDDEN : value.replace(/(:\/\/[^/?#@:]*:)(?!\$\{)[^/?#@]*@/g, `$1${HIDDEN}@`)
  }
  if (Array.isArray(value)) return value.map((member) => shown(member, isSecret))
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, shown(member, isSecret)]))
}

/** What comes back as it was shown means what it was before. */
export function keepSecrets(
  table: Readonly<Record<string, unknown>>,
  before: Readonly<Record<string, unknown>>,
  secret: readonly string[],
) {
  const beforeShown = withoutSecrets(before, secret)
  const isSame = (name: string): boolean => JSON.stringify(table[name]) === JSON.stringify(beforeShown[name])
  return Object.fromEntries(Object.entries(table).map(([name, value]) => [name, isSame(name) ? before[name] : value]))
}
