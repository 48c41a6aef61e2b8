// SPDX-License-Identifier: Apache-2.0
// Hook that holds a new or edited item until it is saved. It keeps the item as it was read and the text of each edited field, so a value
// that the user did not edit never passes through a control (D-4650).
import { useRef, useState } from 'preact/hooks'
import { type AdminApi, ApiError, type StoredItem } from '../api/admin-api.ts'
import { changeOf, describeItem, type Item, keyOf, pathOf, type Schemas } from './declarations.ts'
import { areEqual, type FormField, fieldsOf, type Messages, problemsOf, storedText, updateOf, valueIn, withEdits } from './form-fields.ts'
import type { Target } from './use-editor.ts'

const BAD_REQUEST = 400
const PRECONDITION_FAILED = 412

export interface DraftOptions {
  /** Any object with the key of the item to edit. Absent for a new item. */
  readonly item?: object | undefined
  /** The first values of a new item. */
  readonly preset?: Item | undefined
  /** The ids of fields that get no control, and keep their stored or preset values. */
  readonly hidden?: readonly string[] | undefined
  /** Hides all other fields. */
  readonly only?: readonly string[] | undefined
  /** The ids of optional fields that this form needs. */
  readonly required?: readonly string[] | undefined
  /** Adds to the declared schemas by field id, such as choices that only the page knows. */
  readonly schemas?: Schemas | undefined
  /** Makes the item to edit from the reply, where that has another shape or lacks values that are in effect. */
  readonly prefill?: ((stored: Item) => Item) | undefined
}

export interface Draft {
  /** Empty until the item is read. */
  readonly fields: readonly FormField[]
  readonly isLoaded: boolean
  readonly failure: Error | undefined
  /** The item as it was last read. */
  readonly stored: Item
  /** The item with the edits. */
  readonly item: Item
  readonly problems: Messages
  /** After a conflict, the fields that another writer changed. */
  readonly conflict: readonly FormField[] | undefined
  readonly textOf: (field: FormField) => string
  readonly edit: (field: FormField, text: string) => void
  /** Discards the edits and reads the item. */
  readonly open: () => void
  /** Resolves with the saved item. */
  readonly save: () => Promise<Item>
}

interface State {
  /** Absent for a new item, and until an existing one is read. */
  readonly read?: StoredItem
  readonly failure?: Error
  readonly texts: Messages
  readonly problems: Messages
  readonly conflict?: readonly FormField[]
}

export function useDraft(api: AdminApi, { declaration, operation }: Target, options: DraftOptions): Draft {
  const { item: existing, preset = {}, hidden = [], only, required = [], schemas, prefill = (item) => item } = options
  const [state, setState] = useState<State>({ texts: new Map(), problems: new Map() })
  const change = (part: Partial<State>): void => setState((before) => ({ ...before, ...part }))
  /** Counts the openings, so that a slow read cannot replace the item of a later one. */
  const openings = useRef(0)
  const isLoaded = existing === undefined || state.read !== undefined
  const stored = state.read?.item ?? preset
  const isEditable = ({ id }: FormField): boolean =>
    (only?.includes(id) ?? !hidden.includes(id)) && (existing === undefined || !declaration.key.includes(id))
  const fields = isLoaded
    ? fieldsOf(declaration, { ...operation, required: [...operation.required, ...required] }, stored, schemas).filter(isEditable)
    : []
  const edited = withEdits(stored, fields, state.texts)

  const read = async (): Promise<StoredItem> => {
    const { item, condition } = await api.read(pathOf(declaration.operations.show ?? operation, keyOf(declaration, existing ?? {})))
    return { item: prefill(item), condition }
  }
  const open = (): void => {
    const opening = ++openings.current
    const show = (part: Partial<State>) => opening === openings.current && change(part)
    setState({ texts: new Map(), problems: new Map() })
    if (existing !== undefined)
      read().then(
        (read) => show({ read }),
        (failure) => show({ failure }),
      )
  }
  const edit = (field: FormField, text: string): void =>
    setState((before) => {
      const [texts, problems] = [new Map(before.texts).set(field.id, text), new Map(before.problems)]
      // A field that is back at its stored text counts as untouched, and so follows another writer's change.
      if (text === storedText(stored, field)) texts.delete(field.id)
      problems.delete(field.id)
      return { ...before, texts, problems }
    })
  const refuse = (problems: Messages): Error => {
    change({ problems })
    return new Error(problems.get('') ?? `Nothing was saved. Correct the marked ${problems.size === 1 ? 'field' : 'fields'}.`)
  }
  /** Puts the edits on top of the item as it is now. The user sees what changed, and decides whether to save again. */
  const rebase = async (): Promise<Error> => {
    const now = await read()
    change({ read: now, conflict: fields.filter((field) => !areEqual(valueIn(stored, field), valueIn(now.item, field))) })
    return new Error(`Nothing was saved, because someone else has changed the ${describeItem(declaration, now.item)}.`)
  }
  const save = async (): Promise<Item> => {
    if (edited.problems.size > 0) throw refuse(edited.problems)
    change({ problems: new Map() })
    const { item } = edited
    const body = operation.name === 'update' ? { ...updateOf(state.read?.item ?? {}, item, fields), ...keyOf(declaration, item) } : item
    try {
      return {
        ...item,
        ...(await api.send<Item | undefined>(...changeOf(operation, body, state.read?.condition ?? { 'if-none-match': '*' }))),
      }
    } catch (failure) {
      if (!(failure instanceof ApiError)) throw failure
      if (failure.status === PRECONDITION_FAILED && existing !== undefined) throw await rebase()
      throw failure.status === BAD_REQUEST ? refuse(problemsOf(failure, fields)) : failure
    }
  }
  const textOf = (field: FormField): string => state.texts.get(field.id) ?? storedText(stored, field)
  const { failure, problems, conflict } = state
  return { fields, isLoaded, failure, stored, item: edited.item, problems, conflict, textOf, edit, open, save }
}
