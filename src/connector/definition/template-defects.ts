// SPDX-License-Identifier: Apache-2.0
// Finds placeholders that parse but can never have a value.

import { isValueObject } from '#base/value/value'
import { isUnparsed, type PayloadType } from '#contract/record/payload'
import { NAMES, type Placeholder, placeholderName, type Template } from '../sink/template.ts'

/** Operators, calls, defaults and wildcards of other template languages. Keys such as `Temp (C)`, `pm2-5` and `m/s` are none of these. */
const EXPRESSION = /\s[-+*/%]\s+\d+$|[*+]\d+$|\s(?:[*+|?<>]|[=!<>]=)\s|\|\||\?\?|:-|\(\)|\[(?:\*|-\d+|["'])|^\*$/
const UNCLOSED = new RegExp(`\\$\\{\\s*(?:${Object.keys(NAMES).join('|')})\\b`)

interface Defined {
  /** The keys of `set`. */
  readonly fieldNames: readonly string[]
  readonly hasItem: boolean
  readonly payloadType?: PayloadType | undefined
}

/** Checks every template within parsed settings. */
export function templateDefects(settings: unknown, defined: Defined, path: readonly string[] = []): string[] {
  if (!Array.isArray(settings) && !isValueObject(settings)) return []
  const { places, texts = [] } = settings as Partial<Template>
  if (!Array.isArray(places)) return Object.entries(settings).flatMap(([key, inner]) => templateDefects(inner, defined, [...path, key]))
  const defects = places.flatMap((place: Placeholder) => {
    const defect = defectOf(place, defined)
    return defect === undefined ? [] : [`${placeholderName(place)} ${defect}`]
  })
  if (texts.some((text) => UNCLOSED.test(text))) defects.push('a placeholder lacks its closing brace')
  return defects.map((defect) => `${path.join('.')}: ${defect}`)
}

function defectOf([name, ...keys]: Placeholder, { fieldNames, hasItem, payloadType }: Defined): string | undefined {
  const [first] = keys
  if (keys.some((key) => EXPRESSION.test(key))) return 'is an expression: compute it in `set` and use ${fields.NAME}'
  switch (name) {
    case 'payload':
      return first !== undefined && isUnparsed(payloadType)
        ? `does not exist: a payload of the type ${payloadType} has no members`
        : undefined
    case 'item':
      return hasItem ? undefined : 'needs `each`'
    case 'fields':
      return first === undefined || fieldNames.includes(first) ? undefined : 'is not defined in `set`'
    case 'topic':
      return /^(?:0|[1-9]\d*|length)?$/.test(keys.join('.')) ? undefined : 'is not a topic level: levels count from ${topic.0}'
    case 'properties':
      return first === undefined ? 'needs the name of a user property' : undefined
    default:
      return first === undefined ? undefined : `does not exist: \${${name}} has no members`
  }
}
