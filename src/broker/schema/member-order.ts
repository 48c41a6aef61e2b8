// SPDX-License-Identifier: Apache-2.0
// Equal objects may have their members in another order.

/** A replacer for JSON.stringify, by which equal values give the same text. */
export const inNameOrder = (_name: string, value: unknown): unknown =>
  typeof value !== 'object' || value === null || Array.isArray(value)
    ? value
    : Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
