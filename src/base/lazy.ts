// SPDX-License-Identifier: Apache-2.0
// Defers building a value until its first use.

export function lazy<Value extends object>(create: () => Value): () => Value {
  let value: Value | undefined
  return () => (value ??= create())
}
