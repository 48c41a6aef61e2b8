// SPDX-License-Identifier: Apache-2.0
// The search bar above a list. Its state lives in the URL.
import type { ComponentChildren } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { linkTo, replacePlace } from '../page/route.ts'

const TYPING_MS = 250

interface SearchProps {
  readonly path: readonly string[]
  readonly place: URLSearchParams
  /** The searchable fields, as URL value and label. The first is the default. */
  readonly by: readonly (readonly [name: string, text: string])[]
  readonly placeholder?: string
  readonly children?: ComponentChildren
}

/** Returns the search text if `name` is the selected field. `isFirst` marks the default field. */
export const searched = (place: URLSearchParams, name: string, isFirst = false): string | undefined =>
  (place.get('by') ?? (isFirst ? name : '')) === name ? (place.get('text') ?? undefined) : undefined

export function Search({ path, place, by, placeholder = 'Press / to search', children }: SearchProps) {
  const field = useRef<HTMLInputElement>(null)
  const timer = useRef<number | undefined>(undefined)
  useEffect(() => {
    const focus = (event: KeyboardEvent): void => {
      if (event.key !== '/' || event.target instanceof HTMLInputElement || event.target instanceof HTMLTextAreaElement) return
      event.preventDefault()
      field.current?.focus()
    }
    addEventListener('keydown', focus)
    return () => {
      removeEventListener('keydown', focus)
      clearTimeout(timer.current)
    }
  }, [])
  const text = place.get('text') ?? ''
  useEffect(() => {
    // After navigation, the URL replaces whatever was typed earlier.
    if (field.current !== null && field.current !== document.activeElement) field.current.value = text
  }, [text])
  const first = by[0]?.[0] ?? ''
  const chosen = place.get('by') ?? first
  const search = (nextBy: string, nextText: string): void => {
    const changed = new URLSearchParams(place)
    for (const name of ['by', 'text', 'after']) changed.delete(name)
    if (nextBy !== first) changed.set('by', nextBy)
    if (nextText !== '') changed.set('text', nextText)
    replacePlace(linkTo(path, changed))
  }

  return (
    <search class="search">
      {by.length > 1 && (
        <select aria-label="Search by" value={chosen} onChange={(event) => search(event.currentTarget.value, field.current?.value ?? '')}>
          {by.map(([name, label]) => (
            <option key={name} value={name}>
              {label}
            </option>
          ))}
        </select>
      )}
      <input
        ref={field}
        type="search"
        aria-label={by.length > 1 ? 'Search' : (by[0]?.[1] ?? 'Search')}
        placeholder={placeholder}
        autocapitalize="none"
        spellcheck={false}
        defaultValue={text}
        onInput={({ currentTarget: { value } }) => {
          clearTimeout(timer.current)
          timer.current = window.setTimeout(() => search(chosen, value), TYPING_MS)
        }}
      />
      {children}
    </search>
  )
}

interface ChoiceProps {
  readonly path: readonly string[]
  readonly place: URLSearchParams
  readonly name: string
  readonly label: string
  /** URL value and label of each option. The first is the default. */
  readonly options: readonly (readonly [value: string, text: string])[]
}

/** A dropdown filter bound to a URL parameter. */
export const Choice = ({ path, place, name, label, options }: ChoiceProps) => (
  <select
    aria-label={label}
    value={place.get(name) ?? options[0]?.[0]}
    onChange={({ currentTarget: { value } }) => {
      const changed = new URLSearchParams(place)
      changed.delete('after')
      changed.delete(name)
      if (value !== options[0]?.[0]) changed.set(name, value)
      replacePlace(linkTo(path, changed))
    }}
  >
    {options.map(([value, text]) => (
      <option key={value} value={value}>
        {text}
      </option>
    ))}
  </select>
)
