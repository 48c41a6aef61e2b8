// SPDX-License-Identifier: Apache-2.0
// Form fields generated from the JSON Schema of a connector type's settings.

import type { ComponentChildren } from 'preact'
import type { ConnectorType } from '../../api/types.ts'
import { Field, SelectField, textIn } from '../../component/dialog-form.tsx'
import type { Schema } from '../../docs/open-api.ts'

export type Settings = Readonly<Record<string, unknown>>

/** The prefix avoids collisions with the fields of the enclosing form. */
const fieldOf = (name: string): string => `setting-${name}`

interface SettingsFieldsProps {
  readonly type: ConnectorType
  readonly values: Settings
  /** Additional optional fields. */
  readonly children: ComponentChildren
}

export function SettingsFields({ type, values, children }: SettingsFieldsProps) {
  const { properties = {}, required = [] } = type.settings
  const field = ([name, schema]: readonly [string, Schema]) => (
    <SettingField key={name} name={name} schema={schema} value={values[name]} isRequired={required.includes(name)} />
  )
  const all = Object.entries(properties)
  const others = all.filter(([name]) => !required.includes(name))
  return (
    <>
      {all.filter(([name]) => required.includes(name)).map(field)}
      <details>
        <summary>More settings</summary>
        <div class="fields">
          {others.map(field)}
          {children}
        </div>
      </details>
    </>
  )
}

interface SettingFieldProps {
  readonly name: string
  readonly schema: Schema
  readonly value: unknown
  readonly isRequired: boolean
}

function SettingField({ name, schema, value, isRequired }: SettingFieldProps) {
  const options = schema.type === 'boolean' ? ['true', 'false'] : schema.enum
  const given = value === undefined ? '' : textOf(value)
  if (options !== undefined)
    return (
      <SelectField
        name={fieldOf(name)}
        label={name}
        options={[['', defaultLabel(schema)], ...options.map((option) => [String(option), String(option)] as const)]}
        value={given}
      />
    )
  return (
    <Field
      name={fieldOf(name)}
      label={name}
      {...(schema.description !== undefined && { note: schema.description })}
      placeholder={textOf(schema.default ?? schema.examples?.[0] ?? '')}
      value={given}
      isRequired={isRequired}
    />
  )
}

/** Reads the non-empty fields. Non-string settings are parsed as JSON, falling back to the raw string. */
export function readSettings(fields: FormData, type: ConnectorType | undefined): Settings {
  const written = Object.entries(type?.settings.properties ?? {}).flatMap(([name, schema]) => {
    const text = textIn(fields, fieldOf(name))
    return text === undefined ? [] : [[name, readValue(text, schema)] as const]
  })
  return Object.fromEntries(written)
}

function readValue(text: string, { type }: Schema): unknown {
  if (type === 'string') return text
  try {
    return JSON.parse(text)
  } catch {
    return text
  }
}

const defaultLabel = ({ default: value }: Schema): string => (value === undefined ? 'default' : `${textOf(value)} (default)`)

const textOf = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value))
