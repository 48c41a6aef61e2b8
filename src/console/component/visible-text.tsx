// SPDX-License-Identifier: Apache-2.0
// Shows control, direction and other invisible characters as escapes, in the notation of `robustmq ctl`. Otherwise a client could choose
// a name that looks like another, or that reverses the text around it. The renderer applies this to every element, so no page can forget
// it. Links, form values and requests keep the original text.
import { type ComponentChildren, Fragment, options } from 'preact'

/** Variation selectors are exempt, because ordinary emoji contain them. */
const INVISIBLE = /(?![\ufe00-\ufe0f])([\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}\ufff9-\ufffb])/gu
const INVISIBLE_IN_MULTILINE = new RegExp(`(?!\\t|\\r?\\n)${INVISIBLE.source}`, 'gu')
const NAMED: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }
/** Beyond this many in one string, escapes are plain text rather than an element each. */
const HIGHLIGHTS_MAX = 100

/** For text that is not rendered as an element's child, such as the document title. */
export const visibleText = (text: string): string => text.replace(INVISIBLE, escapeOf)

function escapeOf(character: string): string {
  const hex = (character.codePointAt(0) ?? 0).toString(16)
  return (
    NAMED[character] ?? (hex.length <= 2 ? `\\x${hex.padStart(2, '0')}` : hex.length <= 4 ? `\\u${hex.padStart(4, '0')}` : `\\u{${hex}}`)
  )
}

/** The highlight tells an escape from the same characters typed literally. */
function reveal(children: ComponentChildren, pattern: RegExp, highlightsMax: number): ComponentChildren {
  if (Array.isArray(children)) return children.map((child) => reveal(child, pattern, highlightsMax))
  if (typeof children !== 'string' || children.search(pattern) === -1) return children
  const parts = children.split(pattern)
  if (parts.length > 2 * highlightsMax + 1) return children.replace(pattern, escapeOf)
  return parts.map((part, at) =>
    at % 2 === 0 ? (
      part
    ) : (
      <bdi key={at} class="escape">
        {escapeOf(part)}
      </bdi>
    ),
  )
}

interface TextProps {
  children?: ComponentChildren
  title?: unknown
  class?: unknown
  role?: unknown
}

/** Call once, before the first render. */
export function revealInvisibleCharacters(): void {
  const previous = options.vnode
  options.vnode = (vnode) => {
    const { type } = vnode
    if (type === Fragment || (typeof type === 'string' && type !== 'textarea')) {
      const props: TextProps = vnode.props
      const isMultiline = type === 'pre' || props.class === 'payload' || props.role === 'alert'
      const children = reveal(props.children, isMultiline ? INVISIBLE_IN_MULTILINE : INVISIBLE, type === 'option' ? 0 : HIGHLIGHTS_MAX)
      // Preact wraps a nested array in a Fragment, which would escape the line breaks after all.
      props.children = isMultiline && Array.isArray(children) ? children.flat() : children
      if (typeof props.title === 'string') props.title = visibleText(props.title)
    }
    previous?.(vnode)
  }
}
