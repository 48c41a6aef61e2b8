// SPDX-License-Identifier: Apache-2.0
// A button that shows the effects of a change in a dialog, and applies it once confirmed.

import { useRef, useState } from 'preact/hooks'
import type { AdminApi, Change, Effects } from '../api/admin-api.ts'
import { EffectList } from './effects.tsx'
import type { ActionRunner } from './use-action-runner.ts'

interface ConfirmedButtonProps {
  readonly text: string
  readonly question: string
  readonly explanation: string
  readonly api: AdminApi
  readonly actions: ActionRunner
  /** A function is called whenever the dialog opens. */
  readonly change: Change | (() => Promise<Change>)
  /** The success message. */
  readonly notice: string
  readonly onConfirmed?: () => void
  /** The dialog's buttons, where 'Cancel' and `text` would be ambiguous. */
  readonly choices?: readonly [dismiss: string, confirm: string]
}

export function ConfirmedButton(props: ConfirmedButtonProps) {
  const { text, question, explanation, api, actions, change, notice, onConfirmed, choices: [dismiss, confirm] = ['Cancel', text] } = props
  const dialog = useRef<HTMLDialogElement>(null)
  const [effects, setEffects] = useState<Effects>()
  /** The change whose effects are shown. */
  const prepared = useRef<Promise<Change>>(undefined)
  const open = (): void => {
    setEffects(undefined)
    dialog.current?.showModal()
    prepared.current = typeof change === 'function' ? change() : Promise.resolve(change)
    prepared.current.then((one) => api.preview(...one)).then(setEffects, () => setEffects('unknown'))
  }
  const close = (): void => dialog.current?.close()
  return (
    <>
      <button type="button" class="danger" onClick={open}>
        {text}
      </button>
      <dialog ref={dialog} onClose={() => setEffects(undefined)}>
        <h2>{question}</h2>
        <p>{explanation}</p>
        <div aria-live="polite">{effects !== undefined && <EffectList effects={effects} />}</div>
        <div class="choices">
          <button type="button" onClick={close}>
            {dismiss}
          </button>
          <button
            type="button"
            class="danger"
            disabled={effects === undefined}
            onClick={() => {
              close()
              onConfirmed?.()
              void actions.run(async () => prepared.current?.then((one) => api.apply(...one)), notice)
            }}
          >
            {confirm}
          </button>
        </div>
      </dialog>
    </>
  )
}
