// SPDX-License-Identifier: Apache-2.0
// Lists names in the message of an effect.

const NAMES_SHOWN_MAX = 3

/** Quotes the first few names, and counts the rest. */
export function listNames(names: readonly string[]): string {
  const shown = names.slice(0, NAMES_SHOWN_MAX).map((name) => `'${name}'`)
  return shown.join(', ') + (names.length > shown.length ? ` and ${names.length - shown.length} more` : '')
}
