// SPDX-License-Identifier: Apache-2.0
// Resolves the type names in a set of file descriptors, and builds the shapes that payloads are checked against.
import { type Compilation, WEIGHT } from '../schema-language.ts'
import { FIELD_TYPES, type FieldDescriptor, type FileDescriptor, hasIndex, isMapEntry, LABEL, oneofOf, TYPE } from './descriptor.ts'
import { type MessageShape, wireTypeOf } from './message-shape.ts'

/** A package, message or enum. */
interface Scope {
  readonly kind: 'package' | 'message' | 'map' | 'enum'
  readonly fullName: string
  readonly parent: Scope | undefined
  readonly children: Map<string, Scope>
  readonly shape: MessageShape | undefined
  enumNames?: ReadonlyMap<number, string>
}

/** A serialized descriptor repeats the full name in every field of the type. */
const FULL_NAME_LENGTH_MAX = 512

export class Linker {
  readonly #root: Scope = { kind: 'package', fullName: '', parent: undefined, children: new Map(), shape: undefined }
  /** The first scope declared under each simple name. */
  readonly #bySimpleName = new Map<string, Scope>()
  readonly #fields: { readonly field: FieldDescriptor; readonly scope: Scope; readonly file: FileDescriptor }[] = [];

  /** Declares the types of a file, and returns its top-level messages. They have no fields until `link` has run. */
  *add(file: FileDescriptor): Compilation<readonly MessageShape[]> {
    let scope = this.#root
    for (const name of file.package ? file.package.split('.') : [])
      scope = scope.children.get(name) ?? this.#declare(scope, name, 'package')
    const packageLength = scope.fullName.length
    const messages: MessageShape[] = []
    const top = { nestedType: file.messageType, enumType: file.enumType, extension: file.extension, field: [] as FieldDescriptor[] }
    const pending = [{ body: top, scope, nested: messages }]
    for (const { body, scope, nested } of pending) {
      if (new Set(body.field.map(({ name }) => name)).size < body.field.length) throw new Error(`duplicate field name in ${scope.fullName}`)
      for (const field of [...body.field, ...body.extension]) this.#fields.push({ field, scope, file })
      for (const { name, value } of body.enumType)
        this.#declare(scope, name, 'enum').enumNames = new Map(value.toReversed().map(({ number, name }) => [number, name]))
      for (const message of body.nestedType) {
        const shape: MessageShape = {
          name: message.name,
          fullName: `${scope.fullName}.${message.name}`,
          localName: `${scope.fullName}.${message.name}`.slice(packageLength + 1),
          isMapEntry: isMapEntry(message),
          fields: new Map(),
          required: [],
          nested: [],
        }
        const kind = message.options?.mapEntry ? 'map' : 'message'
        pending.push({ body: message, scope: this.#declare(scope, message.name, kind, shape), nested: shape.nested })
        if (hasIndex(message, file)) nested.push(shape)
        yield 4 * WEIGHT.element
      }
      yield WEIGHT.element * body.enumType.length
    }
    return messages
  }

  /** Fills in the fields of all shapes, and qualifies the type names in the descriptors. */
  *link(): Compilation<void> {
    for (const { field, scope, file } of this.#fields) {
      const owner = field.extendee ? this.#resolve(field.extendee, scope) : scope
      if (field.extendee) field.extendee = owner.fullName
      const target = field.typeName ? this.#resolve(field.typeName, scope) : undefined
      if (target !== undefined) {
        field.typeName = target.fullName
        if (target.kind === 'enum') field.type = TYPE.enum
        else if (field.type !== TYPE.group) field.type = TYPE.message
      }
      addField(owner, field, target, file)
      yield WEIGHT.element + (target === undefined ? 0 : scope.fullName.length + target.fullName.length)
    }
  }

  #declare(parent: Scope, name: string, kind: Scope['kind'], shape?: MessageShape): Scope {
    const scope = { kind, fullName: `${parent.fullName}.${name}`, parent, children: new Map(), shape }
    if (scope.fullName.length > FULL_NAME_LENGTH_MAX)
      throw new Error(`a fully qualified name has at most ${FULL_NAME_LENGTH_MAX} characters`)
    if (parent.children.has(name)) throw new Error(`duplicate name ${scope.fullName}`)
    parent.children.set(name, scope)
    if (!this.#bySimpleName.has(name)) this.#bySimpleName.set(name, scope)
    return scope
  }

  /** Searches from the innermost scope outwards. Like protobuf.js, and unlike protoc, it then accepts a type from any other scope. */
  #resolve(name: string, from: Scope): Scope {
    const [first = '', ...rest] = name.replace(/^\./, '').split('.')
    let found: Scope | undefined
    for (let scope: Scope | undefined = name.startsWith('.') ? this.#root : from; scope && !found; scope = scope.parent)
      found = typeWithin(scope.children.get(first), rest)
    found ??= typeWithin(this.#bySimpleName.get(first), rest)
    if (found === undefined) throw new Error(`no such Type or Enum '${name}' in ${from.fullName || 'the file'}`)
    return found
  }
}

function typeWithin(start: Scope | undefined, path: readonly string[]): Scope | undefined {
  let scope = start
  for (let at = 0; scope !== undefined && at < path.length; at++) scope = scope.children.get(path[at] as string)
  return scope?.kind === 'package' ? undefined : scope
}

function addField({ shape, fullName, kind }: Scope, field: FieldDescriptor, target: Scope | undefined, file: FileDescriptor): void {
  const { name, number: id, label } = field
  if (shape === undefined) throw new Error(`${name} extends ${fullName}, which is not a message`)
  if (shape.fields.has(id)) throw new Error(`duplicate field number ${id} in ${fullName}`)
  const { fieldPresence, messageEncoding } = { ...file.options?.features, ...field.options?.features }
  const isDelimited = (messageEncoding === 'DELIMITED' || messageEncoding === 2) && target?.kind === 'message' && kind !== 'map'
  const declared = FIELD_TYPES[field.type ?? 0] ?? ''
  const wire = wireTypeOf(isDelimited ? 'group' : declared)
  if (wire === undefined || (declared in TYPE && target === undefined)) throw new Error(`${fullName}.${name} has no valid type`)
  const isRequired = label === LABEL.required || fieldPresence === 'LEGACY_REQUIRED' || fieldPresence === 3
  const type = target?.kind ?? declared
  const oneof = oneofOf(field)
  const isImplicit = file.syntax === 'proto3' || fieldPresence === 'IMPLICIT' || fieldPresence === 2
  const added = {
    id,
    name,
    type,
    wire,
    isText: type === 'string',
    isRepeated: label === LABEL.repeated,
    isRequired,
    hasPresence: !isImplicit || target?.shape !== undefined || oneof !== undefined || Boolean(field.extendee || field.proto3Optional),
    oneof,
    enumNames: target?.enumNames,
    message: target?.shape,
  }
  shape.fields.set(id, added)
  if (isRequired) shape.required.push(added)
}
