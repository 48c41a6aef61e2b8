// SPDX-License-Identifier: Apache-2.0
// Removes secrets from what servers and client libraries say, since both quote what they were given. Each connector, archive and
// authentication source redacts its own secrets where such text enters the node, so logs, alarms and API answers never receive them (D-986).
import { percentDecoded } from '../text/percent-decoded.ts'
import { AUTHORIZATION_SCHEME, credentialsOf, isUrl, MASK } from './mask.ts'

export type Redact = (text: string) => string

/** A shorter secret is only redacted as a whole word: the password "a" must not make every message unreadable. */
const DISTINCTIVE_LENGTH = 6
/** Excerpts may cut a secret short. A prefix of this length is redacted anywhere, and a distinctive one at the end of the text. */
const PREFIX_LENGTH = 16

/** Replaces each of the secrets, in the encodings in which it may be quoted, by `mask`. */
export function redactor(secrets: readonly (string | undefined)[], mask = MASK): Redact {
  const forms = new Set(secrets.flatMap((secret) => (secret === undefined ? [] : partsOf(secret.trim()))).flatMap(encodingsOf))
  // A small number, as in ?v=1, protects nothing, and would be found in addresses and status codes.
  for (const form of forms) if (/^\d{0,3}$/.test(form)) forms.delete(form)
  return (text) => {
    const ranges = [...forms].flatMap((form) => occurrences(text, form)).sort(([a], [b]) => a - b)
    let redacted = ''
    let position = 0
    for (const [start, end] of ranges) {
      if (start >= position) redacted += text.slice(position, start) + mask
      position = Math.max(position, end)
    }
    return redacted + text.slice(position)
  }
}

/** The secrets in a URL that is not secret as a whole, including the Basic credentials that HTTP clients make of its login. */
export function secretsOfUrl(url: string | undefined): readonly string[] {
  if (url === undefined) return []
  if (!URL.canParse(url)) return credentialsOf(url)
  const { username, password, origin, pathname, search } = new URL(url)
  const basic = username + password === '' ? [] : [password, base64(`${percentDecoded(username)}:${percentDecoded(password)}`)]
  // Once an '@' in the path or query is escaped, the parameters around it can be told apart.
  const target = (pathname + search).replaceAll('@', '%40')
  return [...credentialsOf(url), ...basic, ...credentialsOf(`${isUrl(origin) ? origin : 'other://'}${target}`)]
}

/** The secret, and those parts of it that are sent or quoted separately. */
function partsOf(secret: string): readonly string[] {
  if (isUrl(secret)) {
    const [, path = ''] = /^https?:\/\/[^/]*(\/[^?#]+)/i.exec(secret) ?? []
    return [secret, path, ...secretsOfUrl(secret)]
  }
  const token = secret.replace(AUTHORIZATION_SCHEME, '')
  return /^Basic /i.test(secret)
    ? [
        token,
        Buffer.from(token, 'base64')
          .toString()
          .replace(/^[^:]*:/, ''),
      ]
    : [token]
}

const HTML_ESCAPES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;', "'": '&#39;' }

function encodingsOf(secret: string): readonly string[] {
  // The round trip through UTF-8 replaces lone surrogates, which cannot be percent-encoded.
  const wellFormed = Buffer.from(secret).toString()
  return [wellFormed, percentDecoded(wellFormed)].flatMap((plain) => {
    const json = JSON.stringify(plain).slice(1, -1)
    return [
      plain,
      plain.replace(/\s+/g, ' '),
      plain.toLowerCase(),
      encodeURI(plain),
      encodeURIComponent(plain),
      json,
      json.replaceAll('/', '\\/'),
      plain.replace(/[&<>"']/g, (character) => HTML_ESCAPES[character] ?? character),
      base64(plain),
    ]
  })
}

function occurrences(text: string, secret: string): readonly (readonly [start: number, end: number])[] {
  const found: [number, number][] = []
  const head = secret.slice(0, DISTINCTIVE_LENGTH)
  let start = text.indexOf(head)
  while (start !== -1) {
    let end = start + head.length
    while (end < text.length && text[end] === secret[end - start]) end++
    const isMatch =
      secret.length < DISTINCTIVE_LENGTH
        ? !/[a-z\d]/i.test(text.charAt(start - 1) + text.charAt(end))
        : end - start >= Math.min(secret.length, PREFIX_LENGTH) || end === text.length
    if (isMatch) found.push([start, end])
    start = text.indexOf(head, isMatch ? end : start + 1)
  }
  return found
}

const base64 = (text: string): string => Buffer.from(text).toString('base64')
