// SPDX-License-Identifier: Apache-2.0
// Payloads in Avro: one value in the binary encoding, as `toBuffer` of a library gives it, without a file around it.
import type { Type } from 'avsc'
import { must } from '#base/assert'
import { messageOf } from '#base/error'
import { loadOptional } from '#base/optional-package'
import type { CompiledSchema, Misfit, SchemaLanguage } from '../schema-language.ts'
import {
  type AvroNode,
  AvroReader,
  BOOLEAN_NODE,
  BytesNode,
  EnumNode,
  FixedNode,
  ItemsNode,
  NumberNode,
  RecordNode,
  UnionNode,
} from './avro-reader.ts'

const PRIMITIVES: ReadonlyMap<string, AvroNode> = new Map<string, AvroNode>([
  ['null', new FixedNode(0)],
  ['boolean', BOOLEAN_NODE],
  ['int', new NumberNode(32)],
  ['long', new NumberNode(64)],
  ['float', new FixedNode(4)],
  ['double', new FixedNode(8)],
  ['bytes', new BytesNode(false)],
  ['string', new BytesNode(true)],
])

class AvroSchema implements CompiledSchema {
  readonly #type: Type
  readonly #node: AvroNode

  constructor(type: Type) {
    this.#type = type
    this.#node = nodeOf(type, new Map())
  }

  check(bytes: Buffer, start: number, end: number): Misfit | undefined {
    const reader = new AvroReader(bytes, start, end)
    if (this.#node.pass(reader) && (reader.at === end || reader.fail(`${end - reader.at} bytes follow the value`))) return undefined
    return reader.misfit
  }

  obstacleFor(later: CompiledSchema): string | undefined {
    try {
      ;(later as AvroSchema).#type.createResolver(this.#type)
      return undefined
    } catch (error) {
      return messageOf(error)
    }
  }
}

/** `known`: types may contain themselves. */
function nodeOf(type: Type, known: Map<Type, AvroNode>): AvroNode {
  const before = known.get(type) ?? PRIMITIVES.get(type.typeName)
  if (before !== undefined) return before
  const keep = <N extends AvroNode>(node: N): N => {
    known.set(type, node)
    return node
  }
  switch (type.typeName) {
    case 'fixed':
      return keep(new FixedNode(must(type.size, 'it has a size')))
    case 'enum':
      return keep(new EnumNode(must(type.symbols, 'it has symbols').length))
    case 'array':
    case 'map': {
      const items = keep(new ItemsNode(type.typeName === 'map'))
      items.item = nodeOf(must(type.itemsType ?? type.valuesType, 'it has items'), known)
      return items
    }
    case 'union:wrapped':
    case 'union:unwrapped': {
      const union = keep(new UnionNode())
      for (const branch of must(type.types, 'it has branches')) union.branches.push(nodeOf(branch, known))
      return union
    }
    case 'record':
    case 'error': {
      const record = keep(new RecordNode())
      for (const { name, type: of } of must(type.fields, 'it has fields')) record.fields.push({ name, node: nodeOf(of, known) })
      return record
    }
    default:
      throw new Error(`${type.typeName} is no type of a payload`)
  }
}

export const AVRO: SchemaLanguage = {
  load: async () => {
    const { default: avsc } = await loadOptional('avsc', () => import('avsc'))
    return (text, used = []) => {
      // The library adds every type with a name to it.
      const registry = Object.create(null) as object
      for (const other of new Set(used.map((one) => one.text))) avsc.Type.forSchema(JSON.parse(other), { registry })
      return new AvroSchema(avsc.Type.forSchema(JSON.parse(text), { registry }))
    }
  },
}
