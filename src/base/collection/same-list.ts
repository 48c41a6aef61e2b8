// SPDX-License-Identifier: Apache-2.0
// Compares lists of strings in order.

export const isSameList = (one: readonly string[], other: readonly string[]): boolean =>
  one === other || (one.length === other.length && one.every((name, at) => name === other[at]))
