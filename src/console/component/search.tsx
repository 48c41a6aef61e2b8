// SPDX-License-Identifier: Apache-2.0
// The search bar above a list. Its state lives in the URL.
import type { ComponentChildren } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { linkTo, replaceRoute } from '../page/route.ts'

const DEBOUNCE_MS = 250

interface SearchProps {
  readonly path: readonly string[]
  readonly params: URLSearchParams
  /** The searchable fields, as URL value and label. The first is the default. */
  readonly by: readonly (readonly [name: string, text: string])[]
  readonly placeholder?: string
  readonly children?: ComponentChildren
}

/** Returns the search text if `name` is the selected field. `isFirst` marks the default field. */
export const searchTextOf = (params: URLSearchParams, name: string, isFirst = false): string | undefined =>
  (params.get('by') ?? (isFirst ? name : '')) === name ? (params.get('text') ?? undefined) : undefined

export function Search({ path, params, by, placeholder = 'Press / to search', children }: SearchProps) {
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
  const text = params.get('text') ?? ''
  useEffect(() => {
    // After navigation, the URL replaces whatever was typed earlier.
    if (field.current !== null && field.current !== document.activeElement) field.current.value = text
  }, [text])
  const first = by[0]?.[0] ?? ''
  const chosen = params.get('by') ?? first
  const search = (nextBy: string, nextText: string): void => {
    const changed = new URLSearchParams(params)
    for (const name of ['by', 'text', 'after']) changed.delete(name)
    if (nextBy !== first) changed.set('by', nextBy)
    if (nextText !== '') changed.set('text', nextText)
    replaceRoute(linkTo(path, changed))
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
          timer.current = window.setTimeout(() => search(chosen, value), DEBOUNCE_MS)
        }}
      />
      {children}
    </search>
  )
}

interface FilterSelectProps {
  readonly path: readonly string[]
  readonly params: URLSearchParams
  readonly name: string
  readonly label: string
  /** URL value and label of each option. The first is the default. */
  readonly options: readonly (readonly [value: string, text: string])[]
}

/** A dropdown filter bound to a URL parameter. */
export const FilterSelect = ({ path, params, name, label, options }: FilterSelectProps) => (
  <select
    aria-label={label}
    value={params.get(name) ?? options[0]?.[0]}
    onChange={({ currentTarget: { value } }) => {
      const changed = new URLSearchParams(params)
      changed.delete('after')
      changed.delete(name)
      if (value !== options[0]?.[0]) changed.set(name, value)
      replaceRoute(linkTo(path, changed))
    }}
  >
    {options.map(([value, text]) => (
      <option key={value} value={value}>
        {text}
      </option>
    ))}
  </select>
)
