// SPDX-License-Identifier: Apache-2.0
// Shows what a change does to stored data and to access, and asks whether to apply it.
import { useLayoutEffect, useRef } from 'preact/hooks'
import { type Effects, sentence } from '../api/admin-api.ts'
import type { Effect } from '../api/types.ts'
import { formatBytes, formatCount } from './format.ts'

const MILD_KINDS: readonly Effect['kind'][] = ['no-effect', 'order-changes', 'notice']

export function EffectList({ effects }: { readonly effects: Effects }) {
  if (effects === 'unknown') return <p class="notice warn effects">The node could not say what this change would delete or open.</p>
  if (effects.length === 0) return null
  return (
    <ul class="concerns effects" aria-label="Effects">
      {effects.map(({ kind, message, estimate, isHeld }) => (
        <li key={message} class={MILD_KINDS.includes(kind) || isHeld ? 'warn' : 'bad'}>
          {sentence(message + estimateText(estimate))}
          {isHeld && ' This waits for your confirmation, and can be undone under Held changes.'}
        </li>
      ))}
    </ul>
  )
}

interface EffectsDialogProps {
  readonly effects: Effects
  readonly onAnswer: (isAccepted: boolean) => void
}

export function EffectsDialog({ effects, onAnswer }: EffectsDialogProps) {
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => dialog.current?.showModal(), [])
  return (
    <dialog ref={dialog} aria-label="Apply this change?" onClose={({ currentTarget }) => onAnswer(currentTarget.returnValue === 'apply')}>
      <h2>Apply this change?</h2>
      <EffectList effects={effects} />
      <div class="choices">
        <button type="button" onClick={() => dialog.current?.close()}>
          Cancel
        </button>
        <button type="button" class="danger" onClick={() => dialog.current?.close('apply')}>
          Apply
        </button>
      </div>
    </dialog>
  )
}

function estimateText({ topics, messages, bytes }: Effect['estimate'] = {}): string {
  const amounts = [countText(topics, 'topic'), countText(messages, 'message'), bytes === undefined ? [] : formatBytes(bytes)].flat()
  return amounts.length === 0 ? '' : ` (about ${amounts.join(', ')})`
}

const countText = (count: number | undefined, noun: string): readonly string[] =>
  count === undefined ? [] : [`${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`]
