// SPDX-License-Identifier: Apache-2.0
// Masks literal secrets in settings for display. References remain visible.
import { withoutReferences } from './reference.ts'

/** Shown in place of a secret. */
export const MASK = '…'

/** The scheme of an Authorization header. */
export const AUTHORIZATION_SCHEME = /^(?:Bearer|Basic|Token|ApiKey|Splunk) +/i

/** The text itself if it consists of references, otherwise the mask. */
export const maskSecret = (text: string): string => (withoutReferences(text).replace(AUTHORIZATION_SCHEME, '') === '' ? text : MASK)

export const isUrl = (text: string): boolean => /^[a-z][a-z0-9+]*:\/\//i.test(text)

/** Masks a URL's credentials. Anything that is not a URL is masked entirely. */
export const maskUrl = (text: string): string => mapCredentials(text, maskSecret)

/** Free text without the passwords of the URLs in it. */
export const maskEmbeddedPasswords = (text: string): string =>
  text.replace(/(:\/\/[^/?#@:$]*:)([^/?#\s]*)@/g, (_, user: string, password: string) => `${user}${maskSecret(password)}@`)

/** The parts of a URL that `maskUrl` hides. */
export function credentialsOf(url: string): readonly string[] {
  const found: string[] = []
  mapCredentials(url, (part) => {
    found.push(part)
    return part
  })
  return found
}

/** Services give their tokens any name, so every query value counts as a credential except those of these parameters. */
const PUBLIC_PARAMETER =
  /^(?:ssl|sslmode|tls|authSource|authMechanism|replicaSet|directConnection|retryWrites|w|target_session_attrs|application_name|charset|heartbeat|db|database|org|bucket|rp|precision|format|api-version)$/i
const PLACEHOLDER = /\$\{[^{}]*\}/g
const HOST = /^(?:\[[^\]]*\]|[\p{L}\w.%-]*)(?::\d*)?$/u
const PATH_TOKEN_LENGTH_MIN = 20

/** Works on the text as typed, which may hold references, placeholders or an unescaped password: the login reaches up to the last '@'. */
function mapCredentials(text: string, map: (credential: string) => string): string {
  const [, scheme, login, rest = ''] = /^([a-z][a-z0-9+]*:\/\/)(?:(.*)@)?(.*)$/is.exec(text) ?? []
  if (scheme === undefined) return map(text)
  const [, hosts = '', path = '', query = ''] = /^((?:\$\{[^{}]*\}|[^/?#;])*)([^?#;]*)(.*)$/s.exec(rest) ?? []
  const isHostList = hosts.split(',').every((host) => HOST.test(host.replace(PLACEHOLDER, '')))
  // Without a host, or with an '@' that may belong to the query, the parts cannot be told apart.
  if (!isHostList || /^[^?#]*[?#].*=/s.test(login ?? '')) return scheme + map(text.slice(scheme.length))
  const segments = path.split('/').map((segment) => (/^http/i.test(scheme) && isPathToken(segment) ? map(segment) : segment))
  const parameters = query.replace(
    /([?#;&])(?:([^=#;&]*)=(?=[^=#;&]))?([^#;&]*)/g,
    (whole, mark, name: string | undefined, value: string) =>
      PUBLIC_PARAMETER.test(name ?? '') || value.replace(PLACEHOLDER, '') === ''
        ? whole
        : `${mark}${name === undefined ? '' : `${name}=`}${map(value)}`,
  )
  return scheme + (login === undefined ? '' : `${mapLogin(login, map)}@`) + hosts + segments.join('/') + parameters
}

/** A user name without a password is a token for many services. */
function mapLogin(login: string, map: (credential: string) => string): string {
  const [, user = '', password] = /^((?:\$\{[^{}]*\}|[^:])*)(?::(.*))?$/s.exec(login) ?? []
  return password ? `${user}:${map(password)}` : map(user) + login.slice(user.length)
}

/** Webhooks of chat services carry their token as a long, random path segment. */
function isPathToken(segment: string): boolean {
  const literal = segment.replace(PLACEHOLDER, '')
  return literal.length >= PATH_TOKEN_LENGTH_MIN && /[\dA-Z]/.test(literal)
}
