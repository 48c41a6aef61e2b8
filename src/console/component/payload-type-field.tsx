// SPDX-License-Identifier: Apache-2.0
// Selects how the expressions of a transform or search read payloads.
import { SelectField } from './dialog-form.tsx'

const TYPES = [
  ['', 'Guess for each message'],
  ['json', 'JSON'],
  ['text', 'Text'],
  ['bytes', 'Bytes'],
] as const

export const PayloadTypeField = ({ name, value }: { readonly name: string; readonly value: string }) => (
  <SelectField name={name} label="Payload type" value={value} options={TYPES} />
)
