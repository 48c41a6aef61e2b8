// SPDX-License-Identifier: Apache-2.0
// The browser's part of single sign-on. The login's ticket stays in the tab's session storage while the tab visits the issuer, so a link
// from somebody else's login cannot finish one here, and the token never appears in a URL.
import { call, type Login } from './admin-api.ts'
import { storeLogin } from './login-storage.ts'

const KEY = 'robustmq-sso'
/** Asks the console at its public URL to start the login. */
const START_QUERY = '?sso'

interface PendingLogin {
  readonly ticket: string
  /** The page to return to. */
  readonly hash: string
}

/** The console's public URL; undefined if the node offers no single sign-on. */
export const findSsoConsole = async (): Promise<string | undefined> =>
  (await call<AdminApiResponses['GET /sso/status']>('GET', '/sso/status')).consoleUrl

/** Leaves the page. Storage belongs to an origin, so the login must start at the one to which the issuer sends the browser back. */
export async function startSso(consoleUrl: string): Promise<void> {
  if (new URL(consoleUrl).origin !== location.origin) location.assign(consoleUrl + START_QUERY + location.hash)
  else await goToIssuer()
}

async function goToIssuer(): Promise<void> {
  const { url, ticket } = await call<AdminApiResponses['POST /sso/start']>('POST', '/sso/start')
  sessionStorage.setItem(KEY, JSON.stringify({ ticket, hash: location.hash } satisfies PendingLogin))
  // An expired login would keep the login form from taking the last step.
  storeLogin(undefined)
  location.assign(url)
}

/** Whether the page was loaded as a step of a login. */
export const isSsoInProgress = (): boolean => location.search === START_QUERY || new URLSearchParams(location.search).has('state')

/** Takes the step that the URL asks for. Resolves to undefined if that step leaves the page. */
export async function continueSso(): Promise<Login | undefined> {
  const query = location.search
  const stored = sessionStorage.getItem(KEY)
  const pending = stored === null || query === START_QUERY ? undefined : (JSON.parse(stored) as PendingLogin)
  sessionStorage.removeItem(KEY)
  history.replaceState(null, '', location.pathname + (pending?.hash ?? location.hash))
  if (query === START_QUERY) return void (await goToIssuer())
  if (pending === undefined) throw new Error('This login was not started in this tab. Sign in again.')
  const body = { ticket: pending.ticket, query }
  const { name, role, token, tenant, tenants } = await call<AdminApiResponses['POST /sso/finish']>('POST', '/sso/finish', { body })
  return { username: name, role, token, tenant, tenants }
}
