// SPDX-License-Identifier: Apache-2.0
// The kind of configuration key that holds a secret or refers to one.
import { MASK, maskSecret, maskUrl } from '../secret/mask.ts'
import { hasMistypedReference, hasReference, REFERENCE_EXPECTED } from '../secret/reference.ts'
import { type Column, type ColumnOptions, entry, HIDDEN, type Key, type KeyOptions } from './key.ts'

interface SecretRange {
  /** Applies to the value after its references are resolved. */
  readonly pattern: { test(text: string): boolean }
  /** The pattern in words. */
  readonly expected: string
  /** Only the credentials in the value are secret; the rest of the URL is shown. */
  readonly isPublicUrl?: boolean
  /** References stay in the loaded configuration, and the code that uses the key resolves them. */
  readonly isDeferred?: boolean
}

export function secret(options: KeyOptions<string> & SecretRange): Key<string>
export function secret(options: ColumnOptions<string> & SecretRange): Column<string>
export function secret(options: (KeyOptions<string> | ColumnOptions<string>) & SecretRange): Key<string> | Column<string> {
  const { pattern, expected, isPublicUrl = false, isDeferred = false } = options
  const explain = (value: unknown): string | undefined => {
    if (typeof value === 'number' || typeof value === 'boolean') return `a quoted string: ${expected}`
    if (typeof value !== 'string') return expected
    // If a printed configuration is reused, its mask must not become the password.
    if (isPublicUrl ? value.includes(MASK) : value.trim() === MASK)
      return `the secret itself: ${HIDDEN} is only the mask in a printed configuration`
    if (hasMistypedReference(value)) return REFERENCE_EXPECTED
    return hasReference(value) || pattern.test(value) ? undefined : expected
  }
  const parse = (value: unknown): string | undefined => (explain(value) === undefined ? String(value) : undefined)
  return entry(options, {
    expected,
    secret: { isPublicUrl, isDeferred, pattern },
    explain,
    parse,
    parseText: parse,
    format: (value) => JSON.stringify(isPublicUrl ? maskUrl(value) : maskSecret(value)),
  })
}
