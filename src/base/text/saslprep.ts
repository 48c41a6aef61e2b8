// SPDX-License-Identifier: Apache-2.0
// SASLprep (RFC 4013) normalization of user names and passwords. The bidirectional text checks are omitted, since they only concern
// display.

/** Printable ASCII needs no normalization. */
const PLAIN = /^[\x20-\x7e]*$/
/** Mapped to U+0020 (RFC 3454 table C.1.2). */
const SPACES = /[\u00a0\u1680\u2000-\u200b\u202f\u205f\u3000]/gu
/** Mapped to nothing (RFC 3454 table B.1). */
const NOTHING = /\u034f|[\u180b-\u180d]|[\ufe00-\ufe0f]|\u200d|[\u00ad\u1806\u200c\u2060\ufeff]/gu
/** Control and format characters, surrogates, private use, unassigned and non-characters, and those unfit for plain text (RFC 4013 section 2.3). */
const PROHIBITED =
  /\u0340|\u0341|[\p{Cc}\p{Cs}\p{Co}\p{Cn}\u06dd\u070f\u180e\u200e\u200f\u2028\u2029\u202a-\u202e\u2061-\u2063\u206a-\u206f\u2ff0-\u2ffb\ufff9-\ufffd]/u

/** Undefined if the string contains prohibited characters. */
export function saslprep(text: string): string | undefined {
  if (PLAIN.test(text)) return text
  const prepared = text.replace(SPACES, ' ').replace(NOTHING, '').normalize('NFKC')
  return PROHIBITED.test(prepared) ? undefined : prepared
}

/** The form in which user names are compared. An invalid name is returned unchanged and matches no user. */
export const userNameOf = (given: string): string => saslprep(given) ?? given
