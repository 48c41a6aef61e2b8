// SPDX-License-Identifier: Apache-2.0
// The fields of an Avro record, typed as `AvroDecoder` returns them.
import { commonType, type Members, type MemberType } from '../members.ts'
import type { AvroType } from './avro-types.ts'

export function avroMembers(type: AvroType): Members {
  const fields = branchesOf(type).flatMap((branch) => (branch.kind === 'record' ? [...branch.fields.values()] : []))
  return new Map(fields.map((field) => [field.name, commonType(branchesOf(field.type).map(memberTypeOf))]))
}

const branchesOf = (type: AvroType): readonly AvroType[] =>
  type.kind === 'union' ? type.branches.filter(({ kind }) => kind !== 'null') : [type]

function memberTypeOf(type: AvroType): MemberType {
  switch (type.kind) {
    case 'boolean':
      return 'boolean'
    case 'int':
    case 'long':
      return type.logical === undefined ? 'long' : type.logical.kind === 'timestamp' ? 'timestamp' : 'string'
    case 'float':
    case 'double':
      return 'double'
    case 'bytes':
    case 'fixed':
      return type.logical === undefined ? 'string' : 'double'
    case 'string':
    case 'enum':
      return 'string'
    default:
      return 'json'
  }
}
