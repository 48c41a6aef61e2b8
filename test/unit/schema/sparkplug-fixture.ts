// SPDX-License-Identifier: Apache-2.0
// Writes Sparkplug B payloads field by field, as encoders other than Tahu's may.
import protobuf from 'protobufjs'

export interface Metric {
  readonly name?: string
  readonly alias?: number
  readonly type?: number
  readonly int?: number
  readonly hex?: string
  readonly members?: readonly Metric[]
}

export const INT16 = 2

/** Also the encoding of a template, whose metrics have the same field number. */
export function sparkplugPayload(metrics: readonly Metric[]): Buffer {
  const writer = protobuf.Writer.create()
  const varint = (field: number) => writer.uint32(8 * field)
  const delimited = (field: number) => writer.uint32(8 * field + 2)
  for (const { name, alias, type, int, hex, members } of metrics) {
    delimited(2).fork()
    if (name !== undefined) delimited(1).string(name)
    if (alias !== undefined) varint(2).uint64(alias)
    if (type !== undefined) varint(4).uint32(type)
    if (int !== undefined) varint(10).uint32(int)
    if (hex !== undefined) delimited(16).bytes(Buffer.from(hex, 'hex'))
    if (members !== undefined) delimited(18).bytes(sparkplugPayload(members))
    writer.ldelim()
  }
  return Buffer.from(writer.finish())
}

/** Gives the names the aliases 0, 1 and so on. */
export const birthOf = (...names: readonly string[]): Buffer =>
  sparkplugPayload(names.map((name, alias) => ({ name, alias, type: INT16, int: 0 })))
