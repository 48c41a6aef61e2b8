// SPDX-License-Identifier: Apache-2.0
// Topic and filter templates with placeholders: %c for the client id, %u for the user name, and $1 to $9 for regex groups.
import type { RegexMatch } from '#base/text/linear-regex'
import { hasWildcard } from '#base/topic-filter'

export interface ClientNames {
  readonly clientId: string
  /** Undefined for an anonymous client. */
  readonly userName: string | undefined
}

export class Template {
  /** Alternating literals and placeholders, starting with a literal. */
  readonly #parts: readonly string[]

  constructor(text: string) {
    this.#parts = text.split(/(%[cu]|\$[1-9])/)
  }

  /**
   * Returns undefined if a name is missing, or contains a wildcard that would match other clients' topics. An unmatched group is
   * empty.
   */
  fill(names: ClientNames, groups: RegexMatch): string | undefined {
    let filled = ''
    for (const [at, part] of this.#parts.entries()) {
      if (at % 2 === 0) filled += part
      else if (part.startsWith('$')) filled += groups[Number(part[1])] ?? ''
      else {
        const name = part === '%c' ? names.clientId : names.userName
        if (name === undefined || hasWildcard(name)) return undefined
        filled += name
      }
    }
    return filled
  }
}
