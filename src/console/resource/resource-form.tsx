// SPDX-License-Identifier: Apache-2.0
// The buttons that add, edit and delete an item of any declared resource. Each is absent if the resource or the user's role lacks its
// operation.
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type Change, sentence } from '../api/admin-api.ts'
import type { Effect } from '../api/types.ts'
import { ConfirmedButton } from '../component/confirmed-button.tsx'
import { DialogForm, PasswordOwner } from '../component/dialog-form.tsx'
import { EffectList } from '../component/effects.tsx'
import { changeOf, describeItem, type Item, keyOf, type OperationName, pathOf } from './declarations.ts'
import { DraftFields } from './draft-fields.tsx'
import { type Draft, type DraftOptions, useDraft } from './use-draft.ts'
import { type Editor, type Target, targetOf } from './use-editor.ts'

interface ButtonProps {
  readonly editor: Editor
  /** The resource's name in its declaration, such as 'acl-rules'. */
  readonly resource: string
  readonly text?: string | undefined
}

export interface FormOptions<Saved = Item> extends Omit<DraftOptions, 'item'> {
  /** In place of the usual operation, such as 'create' for an edit where that replaces the item. */
  readonly operation?: OperationName
  /** See `DraftFields`. */
  readonly primary?: readonly string[] | undefined
  readonly submitLabel?: string
  readonly isPrimary?: boolean
  readonly isLarge?: boolean
  /** The success message. */
  readonly notice?: (saved: Saved) => string
  readonly onSaved?: (saved: Saved) => void
  /** Shown before the fields. */
  readonly header?: ComponentChildren
  /** Shown after the fields. */
  readonly footer?: (draft: Draft) => ComponentChildren
}

type ResourceFormProps<Saved> = ButtonProps & FormOptions<Saved> & Pick<DraftOptions, 'item'>

const EDITS: readonly OperationName[] = ['put', 'update']
const CREATIONS: readonly OperationName[] = ['create', 'put', 'update']

export function ResourceForm<Saved extends object = Item>(props: ResourceFormProps<Saved>) {
  const { editor, resource, item, operation } = props
  const target = targetOf(editor, resource, operation !== undefined ? [operation] : item === undefined ? CREATIONS : EDITS)
  return target === undefined ? null : <Form {...props} target={target} />
}

function Form<Saved extends object>({
  editor: { api, actions },
  target,
  ...props
}: ResourceFormProps<Saved> & { readonly target: Target }) {
  const { item, primary, isPrimary = item === undefined, isLarge = false, onSaved, header, footer } = props
  const { declaration } = target
  const { text = item === undefined ? `Add ${declaration.noun}` : 'Edit', submitLabel = item === undefined ? 'Add' : 'Save' } = props
  const { notice = (saved) => sentence(`${describeItem(declaration, saved)} was saved`) } = props
  const draft = useDraft(api, target, props)
  /** Set while the user reads the warnings that came with the reply. */
  const [warned, setWarned] = useState<{ readonly saved: Saved; readonly effects: readonly Effect[] }>()
  const save = async (): Promise<void> => {
    const saving = draft.save() as Promise<Saved & { readonly effects?: readonly Effect[] }>
    await actions.send(saving, notice)
    const saved = await saving
    const { effects = [] } = saved
    if (effects.length > 0 && !target.operation.hasPreview) setWarned({ saved, effects })
    else onSaved?.(saved)
  }
  const acknowledge = (saved: Saved): void => {
    setWarned(undefined)
    onSaved?.(saved)
  }
  const name = item && describeItem(declaration, item)
  return (
    <>
      <DialogForm
        text={text}
        heading={name !== undefined && text === 'Edit' ? `Edit ${name}` : text}
        submitLabel={submitLabel}
        isPrimary={isPrimary}
        isLarge={isLarge}
        isDisabled={!draft.isLoaded}
        onOpen={draft.open}
        onSend={save}
      >
        {header}
        {name !== undefined && draft.fields.some(({ schema }) => schema.writeOnly) && (
          <PasswordOwner name={String(draft.stored[declaration.key.at(-1) ?? ''])} />
        )}
        <DraftFields draft={draft} primary={primary} />
        {draft.isLoaded && footer?.(draft)}
      </DialogForm>
      {warned && <WarningsDialog effects={warned.effects} onClose={() => acknowledge(warned.saved)} />}
    </>
  )
}

function WarningsDialog({ effects, onClose }: { readonly effects: readonly Effect[]; readonly onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => dialog.current?.showModal(), [])
  return (
    <dialog ref={dialog} aria-label="Saved, with warnings" onClose={onClose}>
      <h2>Saved, with warnings</h2>
      <EffectList effects={effects} />
      <div class="choices">
        <button type="button" onClick={() => dialog.current?.close()}>
          OK
        </button>
      </div>
    </dialog>
  )
}

export interface DeletionOptions {
  readonly text?: string
  readonly question?: string
  /** The consequences that the preview does not list. */
  readonly explanation?: string
  readonly notice?: string
  /** The operation's options, such as `keepIds`. */
  readonly options?: Item
}

/** Deletes the item only if it is unchanged since the dialog opened. */
export function DeleteButton({ editor, resource, item, ...wording }: ButtonProps & DeletionOptions & { readonly item: object }) {
  const target = targetOf(editor, resource, ['delete'])
  if (target === undefined) return null
  const { api, actions } = editor
  const { declaration, operation } = target
  const { show } = declaration.operations
  const name = describeItem(declaration, item)
  const { text = 'Delete', question = `Delete the ${name}?`, explanation = '', notice = sentence(`${name} was deleted`), options } = wording
  const change = async (): Promise<Change> => {
    const key = keyOf(declaration, item)
    // An item that cannot be read, such as a corrupt one, can still be deleted.
    const stored = show && (await api.read(pathOf(show, key)).catch(() => undefined))
    return changeOf(operation, { ...key, ...options }, stored?.condition)
  }
  return (
    <ConfirmedButton
      text={text}
      question={question}
      explanation={explanation}
      api={api}
      actions={actions}
      change={change}
      notice={notice}
    />
  )
}
