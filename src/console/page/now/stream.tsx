// SPDX-License-Identifier: Apache-2.0
// Renders an event stream, newest first, with buttons to pause and clear it.
import type { ComponentChildren } from 'preact'
import { useRef } from 'preact/hooks'
import type { Followed } from '../../api/followed.ts'
import { Failure } from '../../part/failure.tsx'

interface StreamProps<T> {
  readonly followed: Followed<T>
  readonly isPaused: boolean
  readonly onPause: () => void
  readonly empty: string
  readonly show: (value: T) => ComponentChildren
}

export function Stream<T>({ followed, isPaused, onPause, empty, show }: StreamProps<T>) {
  const held = useRef(followed.values)
  if (!isPaused) held.current = followed.values
  const values = held.current
  return (
    <>
      <Failure of={followed.failure} />
      <div class="line">
        <button type="button" aria-pressed={isPaused} onClick={onPause}>
          {isPaused ? 'Resume' : 'Pause'}
        </button>
        <button type="button" onClick={followed.clear}>
          Clear
        </button>
        <span class="muted" role="status">
          {followed.state === 'open' ? (isPaused ? 'Paused' : 'Live') : followed.state === 'ended' ? 'Ended' : ''}
        </span>
      </div>
      {values.length === 0 ? (
        <p class="empty">{empty}</p>
      ) : (
        <ol class="panel stream">
          {values.map(({ number, value }) => (
            <li key={number}>{show(value)}</li>
          ))}
        </ol>
      )}
    </>
  )
}
