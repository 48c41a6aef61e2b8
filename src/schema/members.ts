// SPDX-License-Identifier: Apache-2.0
// The top-level members of the values that a schema describes, with the types that a table can give them.

/** `json` takes nested values, and members that have several types. */
export const MEMBER_TYPES = ['boolean', 'long', 'double', 'string', 'timestamp', 'json'] as const
export type MemberType = (typeof MEMBER_TYPES)[number]

/** In the order of the schema. */
export type Members = ReadonlyMap<string, MemberType>

/** The type of a member that may have any of `types`. */
export function commonType(types: readonly MemberType[]): MemberType {
  const [first = 'json'] = types
  if (types.every((type) => type === first)) return first
  return types.every((type) => type === 'long' || type === 'double') ? 'double' : 'json'
}
