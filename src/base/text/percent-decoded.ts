// SPDX-License-Identifier: Apache-2.0
// Parts of addresses as people write them.

/** A text in which some '%' begins no escape stands for itself. */
export function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
