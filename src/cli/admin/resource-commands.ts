// SPDX-License-Identifier: Apache-2.0
// Derives the commands of a resource from its declaration. A field becomes an operand or an option, with the field's description as help.
import * as z from 'zod'
import { must } from '#base/assert'
import { keyFieldsOf } from '#contract/resource/item'
import { fieldsOf, innerOf } from '#contract/resource/operation-fields'
import type { OperationName, Resource, Shape } from '#contract/resource/resource'
import type { Option, ValueType } from '../options.ts'
import { effectsIn } from '../text/effect-text.ts'
import { type Command, columns, command, type Operand, option } from './command.ts'

/** What a command needs beyond its declaration, such as a password prompt. */
export interface Refinement extends Partial<Omit<Command, 'options'>> {
  /** Replace the derived options with the same key. */
  readonly options?: readonly Option[]
  /** How to convert the arguments of these fields. */
  readonly types?: Readonly<Record<string, ValueType>>
  /** Fields that get no option. */
  readonly omit?: readonly string[]
}

interface Field {
  readonly name: string
  /** As `Parameter.key`. */
  readonly key: string
  readonly schema: z.ZodType
  readonly type: ValueType
  /** The option's name, without dashes. */
  readonly flag: string
  readonly placeholder: string
  readonly help: string
}

const PAGING = ['limit', 'after']

export function resourceCommand(resource: Resource, name: OperationName, refinement: Refinement = {}): Command {
  const { options: ownOptions = [], types = {}, omit = [], ...details } = refinement
  const operation = must(resource.operations[name], 'the resource has the operation')
  const { summary, risk = resource.risk, hasNoReply = name === 'delete', ctl = {} } = operation
  const { method, path, params, query, body } = fieldsOf(resource, name, operation)
  const inPart = (part: string, shape: Shape): readonly Field[] =>
    Object.entries(shape).map(([field, schema]) => fieldOf(resource, part, field, schema, types[field]))
  const fields = [...inPart('path', params), ...inPart('query', query), ...inPart('body', body)].filter(
    (field) => !omit.includes(field.name) && !(name === 'list' && PAGING.includes(field.name)),
  )
  const requiredKeys = Object.entries(name === 'list' ? {} : resource.key).flatMap(([field, schema]) => (isOptional(schema) ? [] : field))
  const operands = [...requiredKeys, ...(ctl.operands?.split(' ') ?? [])].flatMap((wanted) =>
    fields.filter((field) => field.name === wanted),
  )
  const others = fields.filter((field) => !operands.includes(field) && !ownOptions.some(({ key }) => key === field.key))
  const words = details.words ?? `${resource.name} ${name}`
  const isChange = name !== 'list' && name !== 'show'
  const taken = fields.map((field) => field.name)
  const shown = Object.keys({ ...resource.settings, ...resource.state })
  const done = `the ${resource.noun} ${requiredKeys.map((field) => `{${field}}`).join(' ')} is ${name === 'delete' ? 'deleted' : 'saved'}`
  return command(words, `${method.toUpperCase()} ${path}`, ctl.example === undefined ? summary : `${summary}: ${words} ${ctl.example}`, {
    operands: operands.map(operandOf),
    options: [...others.flatMap(optionsOf), ...ownOptions],
    ...(name === 'list' && {
      columns: columns(...(resource.ctl.columns ?? keyFieldsOf(resource).map((key) => `${key.toUpperCase()} ${key}`))),
    }),
    ...(operation.isPaged && { shows: 'pages' }),
    ...((hasNoReply || ctl.done !== undefined) && { done: ctl.done ?? done }),
    ...(isChange && (risk === 'none' ? { noticesOf: effectsIn } : { preview: 'warns' })),
    ...(isChange &&
      name !== 'delete' && { item: { readOnly: shown.filter((field) => !taken.includes(field)), identity: keyFieldsOf(resource) } }),
    ...details,
  })
}

function fieldOf({ ctl: { names = {} } }: Resource, part: string, name: string, schema: z.ZodType, type = typeOf(innerOf(schema))): Field {
  const kebab = name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
  const byType = type === 'table' || type === 'changes' ? 'KEY=VALUE' : isNumber(type) ? 'NUMBER' : kebab.replace(/.*-/, '').toUpperCase()
  const [flag = kebab, placeholder = byType] = names[name]?.split(' ') ?? []
  const fallback: unknown = schema instanceof z.ZodDefault ? schema.parse(undefined) : undefined
  const hasFallback = typeof fallback === 'number' || (typeof fallback === 'string' && fallback !== '')
  const description = (schema.description ?? innerOf(schema).description ?? '').replace(/\.$/, '')
  return {
    name,
    key: `${part}.${name}`,
    schema,
    type,
    flag,
    placeholder,
    help: hasFallback ? `${description} (default ${fallback})` : description,
  }
}

function typeOf(schema: z.ZodType): ValueType {
  if (schema instanceof z.ZodBoolean) return 'flag'
  if (schema instanceof z.ZodEnum) return schema.options.includes('true') ? 'flag' : schema.options.map(String)
  if (schema instanceof z.ZodRecord) return 'table'
  if (schema instanceof z.ZodArray) return schema.element instanceof z.ZodNumber ? 'numbers' : 'list'
  if (!(schema instanceof z.ZodNumber)) return 'text'
  const from = Math.max(schema.minValue ?? Number.MIN_SAFE_INTEGER, Number.MIN_SAFE_INTEGER)
  return from >= 0 ? 'number' : { from, to: Math.min(schema.maxValue ?? Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER) }
}

const isNumber = (type: ValueType): boolean => type === 'number' || (typeof type === 'object' && 'from' in type)

const isRepeatable = (type: ValueType): boolean => ['list', 'numbers', 'table', 'changes'].includes(String(type))

const isOptional = (schema: z.ZodType): boolean => schema instanceof z.ZodOptional || schema instanceof z.ZodDefault

const operandOf = ({ key, schema, type, placeholder, help }: Field): Operand => ({
  name: isRepeatable(type) ? `${placeholder}...` : placeholder,
  key,
  help,
  type,
  isOptional: isOptional(schema),
})

/** A flag gets the spellings that can change something: `--no-NAME` unless it is false by default, and `--NAME` unless true. */
function optionsOf({ key, schema, type, flag, placeholder, help }: Field): readonly Option[] {
  if (type !== 'flag') return [option(`${flag} ${placeholder}`, key, isRepeatable(type) ? `${help}; may be repeated` : help, type)]
  const fallback = schema instanceof z.ZodDefault ? schema.parse(undefined) : key.startsWith('query.') ? false : undefined
  if (fallback === true) return [option(`no-${flag}`, key, `Turn off: ${help}`, 'no')]
  return [option(flag, key, help), ...(fallback === false ? [] : [option(`no-${flag}`, key, `The opposite of --${flag}`, 'no')])]
}
