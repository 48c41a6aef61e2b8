// SPDX-License-Identifier: Apache-2.0
// Lenient percent-decoding for URLs typed by users.

/** Returns `text` unchanged if it has an invalid escape. */
export function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
