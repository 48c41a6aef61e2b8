// SPDX-License-Identifier: Apache-2.0
// Indexes the identifiers and anchors of JSON Schema documents, and resolves references against them. Nothing is ever fetched.
import { percentDecoded } from '#base/text/percent-decoded'
import { isValueObject, type Value, type ValueObject } from '#base/value/value'
import { type Compilation, WEIGHT } from '../schema-language.ts'
import { type Draft, isConstraint, readKeyword, syntaxOf } from './vocabulary.ts'

/** A document, or a subschema with its own `$id`. */
export interface Resource {
  readonly uri: string
  readonly draft: Draft
  readonly root: ValueObject
  readonly anchors: Map<string, ValueObject>
  readonly dynamicAnchors: Map<string, ValueObject>
}

/** A subschema and the resource that contains it. */
export interface Target {
  readonly schema: Value
  readonly resource: Resource
}

const DEFAULT_BASE = 'schema://registry/'
const URI_LENGTH_MAX = 2048

export class SchemaIndex {
  readonly #byUri = new Map<string, Resource>()
  readonly #byRoot = new Map<Value, Resource>();

  /** Adds a document under the name by which references know it. The main document has the empty name, and its syntax is checked throughout. */
  *add(name: string, root: ValueObject, draft: Draft): Compilation<Resource> {
    const document = this.#addResource(resolveUri(name, DEFAULT_BASE), draft, root)
    const pending = [{ schema: root, parent: document, path: '#', isChecked: name === '' }]
    for (const { schema, parent, path, isChecked } of pending) {
      const resource = this.#identify(schema, parent)
      for (const [keyword, value] of Object.entries(schema)) {
        if (isChecked) readKeyword(schema, keyword, draft, path)
        const syntax = syntaxOf(keyword, draft)
        // References may point into unknown keywords, such as OpenAPI's `components`.
        if (syntax !== undefined && syntax.subschemas === undefined) continue
        const add = (child: Value, step: string): void => {
          if (isValueObject(child))
            pending.push({ schema: child, parent: resource, path: `${path}/${step}`, isChecked: isChecked && !!syntax })
        }
        const holdsMany = Array.isArray(value) || (isValueObject(value) && syntaxOf(keyword, 2020)?.subschemas === 'members')
        if (holdsMany) for (const [key, child] of Object.entries(value as ValueObject)) add(child, `${keyword}/${key}`)
        else add(value, keyword)
      }
      yield WEIGHT.element + (resource === parent ? 0 : resource.uri.length)
    }
    const identified = this.resourceOf(root, document)
    this.#byUri.set(document.uri, identified)
    return identified
  }

  resourceOf(schema: Value, parent: Resource): Resource {
    return this.#byRoot.get(schema) ?? parent
  }

  /** Throws if the reference leads to no schema. */
  resolve(reference: string, from: Resource): Target {
    const target = this.lookUp(reference, from)
    if (target === undefined) throw new Error(`can't resolve reference ${reference}`)
    return target
  }

  /** The first reference that can be reached from the document's root and leads to no schema. */
  *findDangling(document: Resource): Compilation<string | undefined> {
    const reached = new Map<Value, Resource>([[document.root, document]])
    for (const [schema, resource] of reached) {
      if (!isValueObject(schema)) continue
      const { $ref } = schema
      if (typeof $ref === 'string') {
        const target = this.lookUp($ref, resource)
        if (target === undefined) return $ref
        reached.set(target.schema, target.resource)
      }
      for (const child of appliedSubschemas(schema, resource.draft)) reached.set(child, this.resourceOf(child, resource))
      yield WEIGHT.element
    }
    return undefined
  }

  lookUp(reference: string, from: Resource): Target | undefined {
    const [address = '', fragment = ''] = reference.split('#')
    const resource =
      address === '' ? from : (this.#byUri.get(resolveUri(address, from.uri)) ?? this.#byUri.get(resolveUri(address, DEFAULT_BASE)))
    return resource && this.#find(fragment, resource)
  }

  #find(fragment: string, start: Resource): Target | undefined {
    let resource = start
    let schema: Value | undefined = fragment === '' || fragment.startsWith('/') ? start.root : start.anchors.get(fragment)
    for (const name of pointerSegments(fragment)) {
      if (typeof schema !== 'object' || schema === null || !Object.hasOwn(schema, name)) return undefined
      schema = (schema as ValueObject)[name] as Value
      resource = this.resourceOf(schema, resource)
    }
    return typeof schema === 'boolean' || isValueObject(schema) ? { schema, resource } : undefined
  }

  /** Registers the identifier and anchors of a subschema, and returns its resource. */
  #identify(schema: ValueObject, parent: Resource): Resource {
    const { draft } = parent
    const { id, $id, $ref, $anchor, $dynamicAnchor, $recursiveAnchor } = schema
    const identifier = draft === 4 && ($ref === undefined || schema === parent.root) ? (id ?? $id) : $id
    const [address, fragment] = typeof identifier === 'string' ? identifier.split('#') : []
    const uri = address ? resolveUri(address, parent.uri) : parent.uri
    const resource = uri === parent.uri ? parent : this.#addResource(uri, draft, schema)
    for (const anchor of [fragment, $anchor, $dynamicAnchor]) if (typeof anchor === 'string') resource.anchors.set(anchor, schema)
    if (typeof $dynamicAnchor === 'string') resource.dynamicAnchors.set($dynamicAnchor, schema)
    if ($recursiveAnchor === true && schema === resource.root) resource.dynamicAnchors.set('', schema)
    return resource
  }

  #addResource(uri: string, draft: Draft, root: ValueObject): Resource {
    const resource = { uri, draft, root, anchors: new Map(), dynamicAnchors: new Map() }
    this.#byUri.set(uri, resource)
    this.#byRoot.set(root, resource)
    return resource
  }
}

function appliedSubschemas(schema: ValueObject, draft: Draft): readonly Value[] {
  if (draft === 4 && '$ref' in schema) return []
  return Object.entries(schema).flatMap(([keyword, value]) => {
    const place = isConstraint(keyword, draft) ? syntaxOf(keyword, draft)?.subschemas : undefined
    if (place === undefined) return []
    return place === 'members' && isValueObject(value) ? Object.values(value) : value
  })
}

/** The member names in the JSON Pointer of a URI fragment. `#/` is commonly written for the root. */
function pointerSegments(fragment: string): readonly string[] {
  const segments = fragment === '/' ? [] : fragment.split('/').slice(1)
  return segments.map((segment) => percentDecoded(segment).replaceAll('~1', '/').replaceAll('~0', '~'))
}

function resolveUri(reference: string, base: string): string {
  const uri = URL.canParse(reference, base) ? new URL(reference, base).href : reference
  if (uri.length > URI_LENGTH_MAX) throw new Error(`the address of a schema has at most ${URI_LENGTH_MAX} characters`)
  return uri.replace(/#$/, '')
}
