// SPDX-License-Identifier: Apache-2.0
// Payloads in JSON, described by JSON Schema.
import type { ValidateFunction } from 'ajv'
import { messageOf } from '#base/error'
import { loadOptional } from '#base/optional-package'
import { type CompiledSchema, type Misfit, misfit, type SchemaLanguage, type UsedSchema } from '../schema-language.ts'
import { isExact } from '../utf8.ts'
import { Effort, TOO_MUCH } from './effort.ts'
import { type JsonObject, obstacleBetween } from './narrowing.ts'
import { Dialect } from './validator.ts'

type Dialects = Readonly<Record<'2020-12' | '2019-09' | 'draft-07', Dialect>>

class JsonSchema implements CompiledSchema {
  readonly #schema: JsonObject
  readonly #used: ReadonlyMap<string, JsonObject>
  readonly #effort = new Effort()
  readonly #validate: ValidateFunction

  constructor(schema: JsonObject, used: ReadonlyMap<string, JsonObject>, dialect: Dialect) {
    this.#used = used
    this.#schema = schema
    this.#validate = dialect.compile(schema, used, this.#effort)
  }

  check(bytes: Buffer, start: number, end: number): Misfit | undefined {
    const text = bytes.toString('utf8', start, end)
    if (!isExact(text, bytes, start, end)) return misfit('malformed', 'it is not in UTF-8')
    let value: unknown
    try {
      value = JSON.parse(text)
    } catch (error) {
      return misfit('malformed', `it is no JSON: ${messageOf(error)}`)
    }
    this.#effort.begin(end - start)
    try {
      return this.#validate(value) ? undefined : misfit('mismatch', this.#problem())
    } catch (error) {
      if (error !== TOO_MUCH && !(error instanceof RangeError)) throw error
      return misfit('limit', error === TOO_MUCH ? TOO_MUCH.message : 'it is nested too deeply')
    }
  }

  obstacleFor(later: CompiledSchema): string | undefined {
    for (const [address, now] of (later as JsonSchema).#used) {
      const before = this.#used.get(address)
      const obstacle = before && obstacleBetween(before, now)
      if (obstacle !== undefined) return `${address}: ${obstacle}`
    }
    return obstacleBetween(this.#schema, (later as JsonSchema).#schema)
  }

  #problem(): string {
    const first = this.#validate.errors?.[0]
    const place = first?.instancePath.slice(1).replaceAll('/', '.') ?? ''
    const name = first?.params['additionalProperty']
    return `${place === '' ? '' : `${place}: `}${first?.message ?? 'it does not fit'}${typeof name === 'string' ? `: ${name}` : ''}`
  }
}

function parse(text: string): { readonly written: unknown; readonly schema: JsonObject } {
  const parsed: unknown = JSON.parse(text)
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) throw new Error('expected an object')
  const { $schema: written = '2020-12', ...schema } = parsed as JsonObject
  return { written, schema }
}

function compile(text: string, used: readonly UsedSchema[], dialects: Dialects): CompiledSchema {
  const { written, schema } = parse(text)
  // Version 6 is a part of version 7.
  const version = String(written).replace('draft-06', 'draft-07')
  const known = (Object.keys(dialects) as (keyof Dialects)[]).find((name) => version.includes(name))
  if (known === undefined) throw new Error(`$schema: expected draft 6, draft 7, 2019-09 or 2020-12, not ${version}`)
  return new JsonSchema(schema, new Map(used.map((other) => [other.name, parse(other.text).schema])), dialects[known])
}

export const JSON_SCHEMA: SchemaLanguage = {
  load: async () => {
    const [{ Ajv }, { Ajv2019 }, { Ajv2020 }] = await loadOptional('ajv', () =>
      Promise.all([import('ajv'), import('ajv/dist/2019.js'), import('ajv/dist/2020.js')]),
    )
    const dialects = { '2020-12': new Dialect(Ajv2020), '2019-09': new Dialect(Ajv2019), 'draft-07': new Dialect(Ajv) }
    return (text, used = []) => compile(text, used, dialects)
  },
}
