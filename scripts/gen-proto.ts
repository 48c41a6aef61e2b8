// SPDX-License-Identifier: Apache-2.0
// Generates a type and a protobufjs descriptor for each message in src/contract/proto. With --check, exits with 1 if they are stale.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import protobuf, { type Field, type NamespaceBase, type Type } from 'protobufjs'

/** This script runs from dist/scripts. */
const DIRECTORY = new URL('../../src/contract/proto/', import.meta.url)
const SCALARS: Readonly<Record<string, string>> = {
  bool: 'boolean',
  bytes: 'Buffer',
  fixed32: 'number',
  float: 'number',
  int32: 'number',
  int64: 'number',
  string: 'string',
  uint32: 'number',
  uint64: 'number',
}

function messagesIn(namespace: NamespaceBase): readonly Type[] {
  const nested = namespace.nestedArray.flatMap((child) => (child instanceof protobuf.Namespace ? messagesIn(child) : []))
  return namespace instanceof protobuf.Type && namespace.fieldsArray.length > 0 ? [namespace, ...nested] : nested
}

const typeOf = (field: Field): string => (field.resolve().resolvedType instanceof protobuf.Enum ? 'int32' : field.type)

function renderProperty(field: Field): string {
  if (field.map) throw new Error(`${field.fullName}: maps are not supported; use a repeated key-value message`)
  const type = SCALARS[typeOf(field)] ?? field.type
  return `readonly ${field.name}: ${field.repeated ? `readonly ${type}[]` : type}${field.partOf ? ' | undefined' : ''}`
}

/** `has_presence` marks optional fields and members of a oneof, which the codec decodes as undefined when absent. */
function renderDescriptor(field: Field): string {
  const options = field.partOf ? { has_presence: true } : field.options
  return `${field.name}: ${JSON.stringify({ id: field.id, type: typeOf(field), rule: field.repeated ? 'repeated' : undefined, options })}`
}

function render(file: string): string {
  const { root } = protobuf.parse(readFileSync(new URL(file, DIRECTORY), 'utf8'))
  return [
    '// SPDX-License-Identifier: Apache-2.0',
    `// Generated from ${file} by \`npm run proto\`. Do not edit.`,
    '// biome-ignore-all format: two generated lines per message',
    "import { ProtoFile } from '../message-codec.ts'",
    '',
    'const file = new ProtoFile()',
    '',
    ...messagesIn(root).flatMap(({ name, fieldsArray }) => [
      `export interface ${name} { ${fieldsArray.map(renderProperty).join('; ')} }`,
      `export const ${name} = file.define<${name}>('${name}', { ${fieldsArray.map(renderDescriptor).join(', ')} })`,
    ]),
    '',
  ].join('\n')
}

for (const file of readdirSync(DIRECTORY).filter((name) => name.endsWith('.proto'))) {
  const output = new URL(`generated/${file.replace(/proto$/, 'ts')}`, DIRECTORY)
  if (!process.argv.includes('--check')) {
    writeFileSync(output, render(file))
  } else if (readFileSync(output, 'utf8') !== render(file)) {
    process.stderr.write(`the code generated from ${file} is out of date: run npm run proto\n`)
    process.exitCode = 1
  }
}
