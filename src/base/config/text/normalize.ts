// SPDX-License-Identifier: Apache-2.0
// Normalizes user input in which case, whitespace and full-width characters are insignificant.

export const normalizeInput = (text: string): string => text.normalize('NFKC').trim().toLowerCase()

/** The form in which names are compared: 'maxQos', 'max-qos' and 'MAX_QOS' are equal. */
export const canonicalName = (name: string): string => normalizeInput(name).replaceAll(/[-_ ]/g, '')

/** Strips surrounding quotes, which `docker --env-file` and Windows shells pass through. */
export const unquoted = (text: string): string => text.trim().replace(/^(["'])((?:(?!\1).)*)\1$/s, '$2')

/** The parts of 'a, b' or of '["a", "b"]'. */
export function splitList(text: string): readonly string[] {
  const inner = /^\[(.*)\]$/s.exec(text.trim())?.[1] ?? text
  return inner.split(',').map((part) => unquoted(part))
}
