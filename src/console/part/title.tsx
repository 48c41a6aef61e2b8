// SPDX-License-Identifier: Apache-2.0
// The head of a page: where it is, what it shows, and what can be done there.
import type { ComponentChildren } from 'preact'
import { linkTo } from '../page/route.ts'
import type { Acting } from './act.ts'
import { Failure } from './failure.tsx'

interface TitleProps {
  readonly text: string
  readonly note?: ComponentChildren
  /** Buttons. */
  readonly children?: ComponentChildren
}

export const Title = ({ text, note, children }: TitleProps) => (
  <div class="title">
    <h1>{text}</h1>
    {note !== undefined && <span class="muted">{note}</span>}
    {children !== undefined && <div class="actions">{children}</div>}
  </div>
)

interface TabsProps {
  readonly section: string
  /** On a page about one thing: its name. */
  readonly name?: string
  readonly place: URLSearchParams
  readonly tabs: readonly (readonly [name: string, text: string])[]
}

/** The part of a section that the address names; the first goes without saying. */
export const tabIn = (place: URLSearchParams, tabs: TabsProps['tabs']): string => place.get('show') ?? tabs[0]?.[0] ?? ''

export const Tabs = ({ section, name: thing, place, tabs }: TabsProps) => (
  <nav class="tabs" aria-label="Parts">
    {tabs.map(([name, text], at) => (
      <a
        key={name}
        href={linkTo(thing === undefined ? [section] : [section, thing], new URLSearchParams(at === 0 ? {} : { show: name }))}
        aria-current={name === tabIn(place, tabs) ? 'page' : undefined}
      >
        {text}
      </a>
    ))}
  </nav>
)

/** What became of the last action. */
export const Outcome = ({ of: { notice, failure } }: { readonly of: Acting }) => (
  <>
    <div role="status">{notice !== '' && <p class="notice good">{notice}</p>}</div>
    <Failure of={failure} />
  </>
)
