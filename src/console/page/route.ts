// SPDX-License-Identifier: Apache-2.0
// Hash-based routing: links, reloads and the back button work although the node serves a single HTML page.
import { useEffect, useState } from 'preact/hooks'

export interface PageRoute {
  /** '#/clients/a%2Fb' is ['clients', 'a/b']; the overview is []. */
  readonly path: readonly string[]
  readonly query: URLSearchParams
}

export function linkTo(path: readonly string[], query: URLSearchParams = new URLSearchParams()): string {
  const tail = query.size === 0 ? '' : `?${query}`
  return `#/${path.map(encodeURIComponent).join('/')}${tail}`
}

export function parseRoute(hash: string): PageRoute {
  const [path = '', ...query] = hash.replace(/^#?\/?/, '').split('?')
  return {
    path: path === '' ? [] : path.split('/').map(decoded),
    query: new URLSearchParams(query.join('?')),
  }
}

/** Tolerates malformed escapes in a hand-typed URL. */
function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    return segment
  }
}

/** Navigates without adding a history entry, so Back leaves the page instead of undoing a keystroke. */
export function replaceRoute(link: string): void {
  history.replaceState(null, '', link)
  dispatchEvent(new HashChangeEvent('hashchange'))
}

/**
 * For a form whose input lives in the URL. `run` identifies the latest submission, and as a key restarts what shows the result, also
 * when the same input is submitted again.
 */
export function useSubmission({ path, query }: PageRoute): { readonly run: string; readonly submit: (input: URLSearchParams) => void } {
  const [repeats, setRepeats] = useState(0)
  const submit = (input: URLSearchParams): void => {
    if (String(input) === String(query)) setRepeats(repeats + 1)
    else location.hash = linkTo(path, input)
  }
  return { run: `${repeats} ${query}`, submit }
}

export function useRoute(): PageRoute {
  const [hash, setHash] = useState(location.hash)
  useEffect(() => {
    const update = (): void => setHash(location.hash)
    addEventListener('hashchange', update)
    return () => removeEventListener('hashchange', update)
  }, [])
  return parseRoute(hash)
}
