// SPDX-License-Identifier: Apache-2.0
// Shape checks for the JSON that nodes exchange. Unknown fields pass, so that a later version can add some.
import { isJsonObject } from './json.ts'

export type Shape = (value: unknown) => boolean

export const isCount: Shape = (value) => Number.isSafeInteger(value) && (value as number) >= 0
export const isString: Shape = (value) => typeof value === 'string'
export const isBoolean: Shape = (value) => typeof value === 'boolean'

export function optional(shape: Shape): Shape {
  return (value) => value === undefined || shape(value)
}

export function arrayOf(item: Shape): Shape {
  return (value) => Array.isArray(value) && value.every(item)
}

export function tupleOf(...items: readonly Shape[]): Shape {
  return (value) => Array.isArray(value) && items.every((item, at) => item(value[at]))
}

export function objectOf(fields: Readonly<Record<string, Shape>>): Shape {
  const entries = Object.entries(fields)
  return (value) => isJsonObject(value) && entries.every(([name, field]) => field(value[name]))
}

/** An object whose field `tag` names one of the variants, with the fields of that variant. */
export function unionOf<Name extends string>(tag: string, variants: Readonly<Record<Name, Readonly<Record<string, Shape>>>>): Shape {
  const shapes = new Map<unknown, Shape>(Object.keys(variants).map((name) => [name, objectOf(variants[name as Name])]))
  return (value) => isJsonObject(value) && shapes.get(value[tag])?.(value) === true
}
