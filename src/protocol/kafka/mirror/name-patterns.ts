// SPDX-License-Identifier: Apache-2.0
// Selects topics or groups by names in which '*' stands for any text.

/** Replaces each '*' of a pattern, to make a name that nobody has granted by itself. */
const PROBE = 'robustmq-probe'

export class NamePatterns {
  /** The names without a '*', which need no permission to list. */
  readonly literals: readonly string[]
  /** Each pattern, split at its '*'s. */
  readonly #wildcards: readonly (readonly string[])[]

  constructor(patterns: readonly string[]) {
    this.literals = [...new Set(patterns.filter((pattern) => !pattern.includes('*')))]
    this.#wildcards = patterns.filter((pattern) => pattern.includes('*')).map((pattern) => pattern.split('*'))
  }

  get hasWildcards(): boolean {
    return this.#wildcards.length > 0
  }

  /** For each pattern, a name that it matches. A user who may describe that name has a grant that covers the pattern (D-4255). */
  get probes(): readonly { readonly pattern: string; readonly name: string }[] {
    return this.#wildcards.map((parts) => ({ pattern: parts.join('*'), name: parts.join(PROBE) }))
  }

  matches(name: string): boolean {
    return this.literals.includes(name) || this.#wildcards.some((parts) => hasParts(name, parts))
  }
}

/** Never backtracks, unlike a regular expression with many '.*'. */
function hasParts(name: string, [first = '', ...rest]: readonly string[]): boolean {
  const last = rest.at(-1) ?? ''
  let at = first.length
  for (const part of rest.slice(0, -1)) {
    const found = name.indexOf(part, at)
    if (found < 0) return false
    at = found + part.length
  }
  return name.startsWith(first) && name.endsWith(last) && at <= name.length - last.length
}
