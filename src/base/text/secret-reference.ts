// SPDX-License-Identifier: Apache-2.0
// Texts that refer to secrets instead of holding them: '${env:NAME}' and '${file:NAME}'. Whoever reads them decides which names may be used.

export const SECRET_REFERENCE = /\$\{(env|file):([^{}]*)\}/g
/** Below the data directory: where '${file:NAME}' is. */
export const SECRETS_DIRECTORY = 'secrets'

const HIDDEN = '…'

/** The text with all secrets in their places. `kind` is 'env' or 'file'. */
export async function fillSecrets(text: string, secretOf: (kind: string, name: string) => Promise<string>): Promise<string> {
  let filled = ''
  let end = 0
  for (const found of text.matchAll(SECRET_REFERENCE)) {
    filled += text.slice(end, found.index) + (await secretOf(found[1] as string, (found[2] as string).trim()))
    end = found.index + found[0].length
  }
  return filled + text.slice(end)
}

/** A secret as anybody may see it: only when it is nothing but references. */
export const shownSecret = (text: string): string => (text.replace(SECRET_REFERENCE, '') === '' ? text : HIDDEN)

/** An address as anybody may see it: without password and query. A password may have been typed without escapes, so it reaches up to the last '@'. */
export function shownUrl(text: string): string {
  const [, scheme, login, place = ''] = /^([a-z][a-z0-9+]*:\/\/)(?:(.*)@)?(.*)$/is.exec(text) ?? []
  if (scheme === undefined) return shownSecret(text)
  const [, user = '', password] = /^((?:\$\{[^{}]*\}|[^:])*)(?::(.*))?$/s.exec(login ?? '') ?? []
  // The '@' was one of the query, and what follows it is too.
  if (/[?#].*=/s.test(login ?? '')) return scheme + HIDDEN
  // Some clients take a name that stands alone for the password.
  const shownLogin = login === undefined ? '' : password === undefined ? `${shownSecret(user)}@` : `${user}:${shownSecret(password)}@`
  const isHost = /^(?:\$\{[^{}]*\}|\[[^\]]*\]|[\w.-])*(?::(?:\d+|\$\{[^{}]*\}))?(?:[/?#]|$)/.test(place)
  return scheme + shownLogin + (isHost ? place.replace(/([?#;]).*$/s, `$1${HIDDEN}`) : HIDDEN)
}
