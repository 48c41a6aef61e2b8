// SPDX-License-Identifier: Apache-2.0
// Shows a page's rendering error in its place, so that the menu keeps working.
import type { ComponentChildren } from 'preact'
import { useEffect, useErrorBoundary } from 'preact/hooks'

/** Tries again when `link` changes. */
export function ErrorBoundary({ link, children }: { readonly link: string; readonly children: ComponentChildren }) {
  const [error, reset] = useErrorBoundary()
  useEffect(() => {
    if (error !== undefined) reset()
  }, [link])
  if (error === undefined) return <>{children}</>
  return (
    <div class="notice bad banner" role="alert">
      <p>This page could not be shown: {String(error)}</p>
      <button type="button" onClick={reset}>
        Try again
      </button>
    </div>
  )
}
