// SPDX-License-Identifier: Apache-2.0
// Validates the URLs of an OpenID Connect login. Whoever can alter the traffic to one of them can log in as anybody.
import { isLoopback } from '../address.ts'

/** Whether `text` is an https URL, or an http URL of this machine. */
export function isSecureUrl(text: string): boolean {
  if (!URL.canParse(text)) return false
  const { protocol, hostname } = new URL(text)
  return protocol === 'https:' || (protocol === 'http:' && isLoopback(hostname.replace(/^\[(.*)\]$/, '$1')))
}

/** The range of a configuration key whose value paths are appended to. */
export const SECURE_BASE_URL = Object.freeze({
  pattern: { test: (text: string): boolean => /^https?:\/\/[^\s@?#]+$/.test(text) && !text.includes('/.well-known/') && isSecureUrl(text) },
  expected: 'an https:// URL (http:// only on loopback) without credentials, "?", "#" or "/.well-known/"',
})
