// SPDX-License-Identifier: Apache-2.0
// A date and time picker in UTC. Its form field holds an RFC 3339 time, or nothing.
import { useState } from 'preact/hooks'

interface TimeInputProps {
  readonly name?: string
  readonly label: string
  /** Anything but an absolute time leaves the picker empty. */
  readonly value?: string | undefined
  readonly isRequired?: boolean
  readonly describedBy?: string | undefined
  readonly onTime?: (time: string) => void
}

const absoluteTime = (text = ''): string => (/^\d{4}-\d\d-\d\d/.test(text) ? (new Date(text).toJSON() ?? '') : '')

export function TimeInput({ name, label, value, isRequired = false, describedBy, onTime }: TimeInputProps) {
  const [time, setTime] = useState(absoluteTime(value))
  const change = (typed: string): void => {
    setTime(typed)
    onTime?.(typed)
  }
  return (
    <span class="line">
      <input
        type="datetime-local"
        step="1"
        defaultValue={absoluteTime(value).slice(0, 19)}
        required={isRequired}
        aria-label={label}
        aria-describedby={describedBy}
        onInput={({ currentTarget }) => change(absoluteTime(`${currentTarget.value}Z`))}
      />
      <span class="muted">UTC</span>
      <input type="hidden" name={name} value={time} />
    </span>
  )
}
