// SPDX-License-Identifier: Apache-2.0
// The controls of a draft's fields, with their descriptions, warnings and errors.
import { useEffect, useId, useRef, useState } from 'preact/hooks'
import { Failure } from '../component/failure.tsx'
import { formatTime } from '../component/format.ts'
import { TimeInput } from '../component/time-input.tsx'
import type { Schema } from '../docs/open-api.ts'
import { choicesOf, emptyValueOf, memberOf, textOf, warningOf } from './field-text.ts'
import { type FormField, storedText, valueIn } from './form-fields.ts'
import type { Draft } from './use-draft.ts'

const HINTS: Partial<Record<FormField['control'], string>> = { list: 'One per line.', table: 'One name=value per line.' }
const BOOLEAN_TEXTS: Readonly<Record<string, string>> = { true: 'yes', false: 'no' }
const ROWS_MAX = 14

interface DraftFieldsProps {
  readonly draft: Draft
  /** The ids of the fields that come first. Optional fields without a value are then folded away. */
  readonly primary?: readonly string[] | undefined
}

export function DraftFields({ draft, primary }: DraftFieldsProps) {
  const { fields, stored, problems } = draft
  const isShown = (field: FormField): boolean => primary === undefined || field.isRequired || valueIn(stored, field) !== undefined
  const shown = new Set([...(primary ?? []).flatMap((id) => fields.filter((field) => field.id === id)), ...fields.filter(isShown)])
  const folded = fields.filter((field) => !shown.has(field))
  const [isOpen, setOpen] = useState(false)
  const control = (field: FormField) => <DraftField key={field.id} draft={draft} field={field} />
  return (
    <>
      <DraftStatus draft={draft} />
      {[...shown].map(control)}
      {folded.length > 0 && (
        <details open={isOpen || folded.some(({ id }) => problems.has(id))} onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
          <summary>More settings</summary>
          <div class="fields">{folded.map(control)}</div>
        </details>
      )}
    </>
  )
}

/** Tells that the item is loading, could not be read, or was changed by someone else. */
export function DraftStatus({ draft: { isLoaded, failure, conflict, stored } }: { readonly draft: Draft }) {
  const notice = useRef<HTMLElement>(null)
  useEffect(() => notice.current?.focus(), [conflict])
  if (!isLoaded) return failure === undefined ? <p class="muted">Loading …</p> : <Failure of={failure} />
  if (conflict === undefined) return null
  const shownText = (field: FormField): string => {
    const text = storedText(stored, field)
    return text === '' ? '(not set)' : field.control === 'time' ? formatTime(text) : text
  }
  return (
    <section ref={notice} class="notice warn conflict" aria-label="Conflict" tabIndex={-1}>
      <p>
        <b>Someone else changed this while you were editing.</b> Your edits are kept below, and the other fields show their new values. Save
        again to store that.
      </p>
      <dl>
        {conflict.map((field) => (
          <div key={field.id}>
            <dt>{field.label} is now</dt>
            <dd>
              <pre>{shownText(field)}</pre>
            </dd>
          </div>
        ))}
      </dl>
    </section>
  )
}

/** Such a description serves `ctl --help`, and adds nothing to a select. */
const onlyListsChoices = ({ description = '', enum: choices = [] }: Schema): boolean =>
  description.split(/[\s,.]+/).every((word) => choices.includes(word) || ['One', 'of', 'or', ''].includes(word))

interface DraftFieldProps {
  readonly draft: Draft
  readonly field: FormField
}

export function DraftField({ draft, field }: DraftFieldProps) {
  const { id, label, control, schema } = field
  const controlId = useId()
  const box = useRef<HTMLDivElement>(null)
  const problem = draft.problems.get(id)
  const isFirstProblem = draft.fields.find((one) => draft.problems.has(one.id))?.id === id
  // Not when typing has removed an earlier field's problem.
  useEffect(() => void (isFirstProblem && box.current?.querySelector<HTMLElement>('input, select, textarea')?.focus()), [problem])
  const warning = schema.writeOnly ? undefined : warningOf(draft.textOf(field), control, schema)
  const note = [onlyListsChoices(schema) ? '' : schema.description, HINTS[control]].filter(Boolean).join(' ')
  return (
    <div ref={box} class="field">
      {control !== 'checkbox' && control !== 'checkboxes' && <label for={controlId}>{label}</label>}
      <Control draft={draft} field={field} id={controlId} />
      <div id={`${controlId}-note`} class="field">
        {problem !== undefined && (
          <small class="bad" role="alert">
            {problem}
          </small>
        )}
        {warning !== undefined && <small class="warn">{warning}</small>}
        {note !== '' && <small>{note.split('`').map((part, at) => (at % 2 === 0 ? part : <code key={at}>{part}</code>))}</small>}
      </div>
    </div>
  )
}

/** A stored value stays selectable even if the schema does not list it. */
function choiceTexts({ stored }: Draft, field: FormField, schema: Schema): readonly string[] {
  const listed = (choicesOf(schema) ?? []).map((choice) => textOf(choice, 'select', schema))
  return [...new Set([...listed, ...storedText(stored, field).split('\n').filter(Boolean)])]
}

function Control({ draft, field, id }: DraftFieldProps & { readonly id: string }) {
  const { label, control, schema } = field
  const text = draft.textOf(field)
  const edit = (typed: string): void => draft.edit(field, typed)
  const isRequired = field.isRequired && emptyValueOf(schema) === undefined
  const common = { id, 'aria-describedby': `${id}-note`, 'aria-invalid': draft.problems.has(field.id) }
  const fallback = textOf(schema.default, control, schema)
  switch (control) {
    case 'time':
      return <TimeInput key={storedText(draft.stored, field)} label={label} value={text} describedBy={`${id}-note`} onTime={edit} />
    case 'checkbox':
      return (
        <label class="check">
          <input
            {...common}
            type="checkbox"
            checked={text === 'true'}
            onInput={({ currentTarget }) => edit(String(currentTarget.checked))}
          />
          {label}
        </label>
      )
    case 'checkboxes': {
      const [choices, chosen] = [choiceTexts(draft, field, memberOf(schema)), text.split('\n')]
      const toggle = (choice: string): void => edit(choices.filter((one) => (one === choice) !== chosen.includes(one)).join('\n'))
      return (
        <fieldset {...common} class="checks">
          <legend>{label}</legend>
          {choices.map((choice) => (
            <label key={choice} class="check">
              <input type="checkbox" checked={chosen.includes(choice)} onInput={() => toggle(choice)} />
              {choice}
            </label>
          ))}
        </fieldset>
      )
    }
    case 'select': {
      const nameOf = (choice: string): string => (schema.type === 'boolean' && BOOLEAN_TEXTS[choice]) || choice
      return (
        <select {...common} required={isRequired} value={text || fallback} onInput={({ currentTarget }) => edit(currentTarget.value)}>
          {fallback === '' && (!isRequired || text === '') && <option value="">{isRequired ? 'Choose …' : 'Not set'}</option>}
          {choiceTexts(draft, field, schema).map((choice) => (
            <option key={choice} value={choice}>
              {nameOf(choice)}
            </option>
          ))}
        </select>
      )
    }
    default: {
      const example = textOf(schema.examples?.[0], control, schema)
      const typing = {
        ...common,
        value: text,
        required: isRequired,
        placeholder: fallback || (example && `e.g. ${example}`),
        autocapitalize: 'none',
        spellcheck: false,
        onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) => edit(currentTarget.value),
      } as const
      // A single-line input would drop the line breaks.
      if (control !== 'text' || schema['x-multiline'] || /\n/.test(text + storedText(draft.stored, field)))
        return <textarea {...typing} class="growing" rows={Math.min(text.split('\n').length + 1, ROWS_MAX)} />
      if (schema.writeOnly) return <input {...typing} type="password" autocomplete="new-password" />
      return <input {...typing} type="text" autocomplete="off" />
    }
  }
}
