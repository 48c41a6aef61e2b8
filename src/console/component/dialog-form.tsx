// SPDX-License-Identifier: Apache-2.0
// A button that opens a form in a dialog, and the form field components.
import type { ComponentChildren, TargetedSubmitEvent } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { TimeInput } from './time-input.tsx'

interface DialogFormProps {
  /** Label of the opening button. */
  readonly text: string
  /** By default `text`. */
  readonly heading?: string
  /** Label of the submit button. */
  readonly submitLabel: string
  readonly isPrimary?: boolean
  /** Widens the dialog for multi-line input. */
  readonly isLarge?: boolean
  /** The form cannot be submitted yet. */
  readonly isDisabled?: boolean
  readonly onOpen?: () => void
  readonly onSend: (fields: FormData) => Promise<unknown>
  readonly onClose?: () => void
  readonly children: ComponentChildren
}

/** If `onSend` rejects, the dialog stays open and shows the error. */
export function DialogForm(props: DialogFormProps) {
  const { text, heading = text, submitLabel, isPrimary, isLarge, isDisabled, onOpen, onSend, onClose, children } = props
  const dialog = useRef<HTMLDialogElement>(null)
  const [isOpen, setOpen] = useState(false)
  const [error, setError] = useState('')
  const [isBusy, setBusy] = useState(false)

  const open = (): void => {
    setError('')
    onOpen?.()
    setOpen(true)
    dialog.current?.showModal()
  }
  const closed = (): void => {
    setOpen(false)
    onClose?.()
  }
  const submit = async (event: TargetedSubmitEvent<HTMLFormElement>): Promise<void> => {
    event.preventDefault()
    setBusy(true)
    setError('')
    try {
      await onSend(new FormData(event.currentTarget))
      dialog.current?.close()
    } catch (failure) {
      setError((failure as Error).message)
    } finally {
      setBusy(false)
    }
  }
  return (
    <>
      <button type="button" class={isPrimary ? 'main' : undefined} onClick={open}>
        {text}
      </button>
      <dialog ref={dialog} class={isLarge ? 'large' : undefined} aria-label={text} onClose={closed}>
        {isOpen && (
          <form class="fields" onSubmit={(event) => void submit(event)}>
            <h2>{heading}</h2>
            {children}
            <footer>
              <p class="problem" role="alert">
                {error}
              </p>
              <div class="choices">
                <button type="button" onClick={() => dialog.current?.close()}>
                  Cancel
                </button>
                <button type="submit" class="main" disabled={isBusy || isDisabled}>
                  {submitLabel}
                </button>
              </div>
            </footer>
          </form>
        )}
      </dialog>
    </>
  )
}

interface FieldProps {
  readonly name: string
  readonly label: string
  readonly note?: string
  readonly type?: 'text' | 'number' | 'password' | 'datetime-local'
  readonly value?: string
  readonly placeholder?: string
  readonly isRequired?: boolean
}

export const Field = (props: FieldProps) => (props.type === 'datetime-local' ? <TimeField {...props} /> : <TextField {...props} />)

const TimeField = ({ name, label, note, value, isRequired = false }: FieldProps) => (
  <div class="field">
    <span>{label}</span>
    <TimeInput name={name} label={label} value={value} isRequired={isRequired} describedBy={note && `note-${name}`} />
    {note !== undefined && <small id={`note-${name}`}>{note}</small>}
  </div>
)

const TextField = ({ name, label, note, type = 'text', value, placeholder, isRequired = false }: FieldProps) => (
  <label class="field">
    <span>{label}</span>
    <input
      name={name}
      // Preact types the attributes per input type; the ones used here apply to all.
      type={type as 'text'}
      defaultValue={value}
      placeholder={placeholder}
      required={isRequired}
      // Keeps the note out of the accessible name.
      aria-label={label}
      aria-describedby={note === undefined ? undefined : `note-${name}`}
      autocapitalize="none"
      autocomplete={type === 'password' ? 'new-password' : 'off'}
      spellcheck={false}
    />
    {note !== undefined && <small id={`note-${name}`}>{note}</small>}
  </label>
)

interface TextAreaFieldProps extends Omit<FieldProps, 'type'> {
  readonly rows: number
}

export const TextAreaField = ({ name, label, note, value, placeholder, rows, isRequired = false }: TextAreaFieldProps) => (
  <label class="field">
    <span>{label}</span>
    <textarea
      name={name}
      rows={rows}
      defaultValue={value}
      placeholder={placeholder}
      required={isRequired}
      aria-label={label}
      aria-describedby={note === undefined ? undefined : `note-${name}`}
      autocapitalize="none"
      spellcheck={false}
    />
    {note !== undefined && <small id={`note-${name}`}>{note}</small>}
  </label>
)

/** A hidden user name field that tells password managers which account a password belongs to. */
export const PasswordOwner = ({ name }: { readonly name: string }) => (
  <input type="text" autocomplete="username" value={name} readOnly hidden />
)

interface SelectFieldProps {
  readonly name: string
  readonly label: string
  readonly options: readonly (readonly [value: string, text: string])[]
  readonly value?: string
}

export const SelectField = ({ name, label, options, value }: SelectFieldProps) => (
  <label class="field">
    <span>{label}</span>
    {/* aria-label keeps the options out of the accessible name. */}
    <select name={name} aria-label={label}>
      {options.map(([option, text]) => (
        <option key={option} value={option} selected={option === value}>
          {text}
        </option>
      ))}
    </select>
  </label>
)

export const CheckField = ({ name, label }: { readonly name: string; readonly label: string }) => (
  <label class="check">
    <input name={name} type="checkbox" />
    {label}
  </label>
)

/** Returns a field's trimmed value, or undefined if it is blank. */
export const textIn = (fields: FormData, name: string): string | undefined => String(fields.get(name) ?? '').trim() || undefined
