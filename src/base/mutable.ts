// SPDX-License-Identifier: Apache-2.0
// A type for building a read-only value field by field.

export type Mutable<T> = { -readonly [Key in keyof T]: T[Key] }
