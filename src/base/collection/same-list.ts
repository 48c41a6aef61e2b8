// SPDX-License-Identifier: Apache-2.0
// Compares lists in order, by the identity of their items.

export const isSameList = <Item>(one: readonly Item[], other: readonly Item[]): boolean =>
  one === other || (one.length === other.length && one.every((item, at) => item === other[at]))
