// SPDX-License-Identifier: Apache-2.0
// Identifies and compares the items of a resource. The order of nested members counts, because it can matter, as in a transform's fields.
import { seededHash } from '#base/binary/seeded-hash'
import { stringifyValue } from '#base/value/json'
import type { Fields, Resource } from './resource.ts'

export const keyFieldsOf = ({ scope = {}, key }: Resource): readonly string[] => Object.keys(scope).concat(Object.keys(key))

export const itemFieldsOf = (resource: Resource): readonly string[] => keyFieldsOf(resource).concat(Object.keys(resource.settings))

/** The defined members among `names`, in that order. */
export function pick(fields: Fields, names: readonly string[]): Fields {
  const picked: Record<string, unknown> = {}
  for (const name of names) if (fields[name] !== undefined) picked[name] = fields[name]
  return picked
}

export const withoutSecrets = (resource: Resource, item: Fields): Fields =>
  pick(
    item,
    itemFieldsOf(resource).filter((name) => !resource.secrets?.includes(name)),
  )

/** Equal for two items of a resource exactly if their keys are. */
export const identityOf = (resource: Resource, key: Fields): string => stringifyValue(pick(key, keyFieldsOf(resource)))

export function areEqual(resource: Resource, a: Fields | undefined, b: Fields | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  const names = itemFieldsOf(resource)
  return stringifyValue(pick(a, names)) === stringifyValue(pick(b, names))
}

/** Tells texts apart, but does not resist an attacker. */
export function digestOf(text: string): string {
  const bytes = Buffer.from(text)
  const hash = new Uint32Array(4)
  seededHash(bytes, 0, bytes.length, 0, hash)
  return Buffer.from(hash.buffer).toString('hex')
}

/** An entity tag that depends only on the item, so every node computes the same, whatever stores the item. */
export const etagOf = (resource: Resource, item: Fields): string => `"${digestOf(stringifyValue(withoutSecrets(resource, item)))}"`

/** For messages: "policy 'limits' in vhost '/'". */
export function describeItem({ noun, scope = {}, key }: Resource, item: Fields): string {
  const quoted = (value: unknown): string => `'${typeof value === 'string' ? value : stringifyValue(value)}'`
  const within = Object.entries(pick(item, Object.keys(scope))).flatMap(([name, value]) =>
    typeof value !== 'boolean' ? `in ${name} ${quoted(value)}` : value ? `(${name})` : [],
  )
  const parts = Object.entries(pick(item, Object.keys(key))).filter(([, value]) => quoted(value) !== "'{}'")
  const named =
    parts.length > 2
      ? [`(${parts.map(([name, value]) => `${name} ${quoted(value)}`).join(', ')})`]
      : parts.map(([, value]) => quoted(value))
  return [noun, ...named, ...within].join(' ')
}
