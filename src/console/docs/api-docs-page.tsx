// SPDX-License-Identifier: Apache-2.0
// The API reference page: login instructions and a searchable list of routes grouped by tag.
import { useEffect, useMemo, useState } from 'preact/hooks'
import { type OpenApi, type Route, routesByHeading } from './open-api.ts'
import { RouteDetails } from './route-details.tsx'

export function ApiDocs() {
  const [document, setDocument] = useState<OpenApi>()
  const [error, setError] = useState('')
  useEffect(() => {
    const load = async (): Promise<void> => {
      const response = await fetch('openapi.json')
      if (!response.ok) throw new Error(`The node responded with status ${response.status}.`)
      setDocument((await response.json()) as OpenApi)
    }
    load().catch((failure: Error) => setError(`Cannot load the API reference. ${failure.message}`))
  }, [])
  if (document === undefined) return <main class="docs">{error !== '' && <p class="notice bad">{error}</p>}</main>
  return <Document document={document} />
}

function Document({ document }: { readonly document: OpenApi }) {
  const [search, setSearch] = useState('')
  const anchor = useAnchor()
  const headings = useMemo(() => routesByHeading(document), [document])
  const shown = [...headings]
    .map(([heading, routes]) => [heading, routes.filter((route) => matches(route, search))] as const)
    .filter(([, routes]) => routes.length > 0)
  // The anchor did not exist when the page loaded, so the browser could not scroll to it.
  useEffect(() => {
    if (anchor !== '') window.document.getElementById(anchor)?.scrollIntoView()
  }, [anchor])

  return (
    <div class="frame">
      <header class="side">
        <a class="brand" href="../">
          <img src="../console/icon.svg" alt="" width="22" height="22" />
          RobustMQ
        </a>
        <nav aria-label="Headings">
          <a class="muted" href="../">
            ← Console
          </a>
          {shown.map(([heading]) => (
            <a key={heading} href={`#${idOf(heading)}`}>
              {heading}
            </a>
          ))}
        </nav>
      </header>
      <main class="docs">
        <div class="title">
          <h1>Admin API</h1>
          <span class="muted">version {document.info.version}</span>
          <a href="openapi.json">openapi.json</a>
        </div>
        <Introduction />
        <search class="search">
          <input
            type="search"
            aria-label="Search routes"
            placeholder="Search routes"
            value={search}
            onInput={(event) => setSearch(event.currentTarget.value)}
          />
        </search>
        {shown.length === 0 && <p class="empty">No matching routes.</p>}
        {shown.map(([heading, routes]) => (
          <section key={heading}>
            <h2 id={idOf(heading)}>{heading}</h2>
            {routes.map((route) => (
              <RouteDetails key={route.id} document={document} route={route} isLinked={route.id === anchor} />
            ))}
          </section>
        ))}
      </main>
    </div>
  )
}

function Introduction() {
  const api = location.href.replace(/\/docs.*$/, '/v1')
  return (
    <section class="panel">
      <p>Log in for a token, which is valid for an hour, or use an API key. Every example below sends the token:</p>
      <pre>
        {`TOKEN=$(curl -s ${api}/login -H 'content-type: application/json' \\
  -d '{"username": "admin", "password": "PASSWORD"}' | sed 's/.*"token":"\\([^"]*\\)".*/\\1/')`}
      </pre>
      <p>
        Lists are paginated: pass a response's <code>meta.next</code> as <code>after</code> to get the next page. An error is a problem
        document (RFC 9457), whose <code>code</code> is for programs and whose <code>detail</code> says what to do.
      </p>
    </section>
  )
}

const idOf = (heading: string): string => heading.toLowerCase().replaceAll(' ', '-')

const matches = ({ method, path, operation }: Route, search: string): boolean =>
  `${method} ${path} ${operation.summary} ${operation.tags.join(' ')}`.toLowerCase().includes(search.trim().toLowerCase())

/** Tracks the URL fragment. */
function useAnchor(): string {
  const [anchor, setAnchor] = useState(location.hash.slice(1))
  useEffect(() => {
    const update = (): void => setAnchor(location.hash.slice(1))
    addEventListener('hashchange', update)
    return () => removeEventListener('hashchange', update)
  }, [])
  return anchor
}
