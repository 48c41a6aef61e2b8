// SPDX-License-Identifier: Apache-2.0
// Renders an event stream, newest first, with buttons to pause and clear it.
import type { ComponentChildren } from 'preact'
import { useRef } from 'preact/hooks'
import type { EventStream } from '../../api/use-event-stream.ts'
import { Failure } from '../../component/failure.tsx'

interface StreamProps<T> {
  readonly stream: EventStream<T>
  readonly isPaused: boolean
  readonly onPause: () => void
  readonly empty: string
  readonly show: (value: T) => ComponentChildren
}

export function Stream<T>({ stream, isPaused, onPause, empty, show }: StreamProps<T>) {
  const displayed = useRef(stream.values)
  if (!isPaused) displayed.current = stream.values
  const values = displayed.current
  return (
    <>
      <Failure of={stream.failure} />
      <div class="line">
        <button type="button" aria-pressed={isPaused} onClick={onPause}>
          {isPaused ? 'Resume' : 'Pause'}
        </button>
        <button type="button" onClick={stream.clear}>
          Clear
        </button>
        <span class="muted" role="status">
          {stream.state === 'open' ? (isPaused ? 'Paused' : 'Live') : stream.state === 'ended' ? 'Ended' : ''}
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
