// SPDX-License-Identifier: Apache-2.0
// A button that asks for confirmation in a dialog.
import { useRef } from 'preact/hooks'

interface ConfirmedButtonProps {
  readonly text: string
  readonly question: string
  readonly explanation: string
  readonly onConfirmed: () => void
}

export function ConfirmedButton({ text, question, explanation, onConfirmed }: ConfirmedButtonProps) {
  const dialog = useRef<HTMLDialogElement>(null)
  const close = (): void => dialog.current?.close()
  return (
    <>
      <button type="button" class="danger" onClick={() => dialog.current?.showModal()}>
        {text}
      </button>
      <dialog ref={dialog}>
        <h2>{question}</h2>
        <p>{explanation}</p>
        <div class="choices">
          <button type="button" onClick={close}>
            Cancel
          </button>
          <button
            type="button"
            class="danger"
            onClick={() => {
              close()
              onConfirmed()
            }}
          >
            {text}
          </button>
        </div>
      </dialog>
    </>
  )
}
