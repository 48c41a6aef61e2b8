// SPDX-License-Identifier: Apache-2.0
// Translates the topics of an EMQX rule. What cannot be expressed is left out of an allow rule, and widened in a deny rule.
import { hasSpecialPrefix } from '#base/bridge-topic'
import { hasWildcard, isValidFilter } from '#base/topic-filter'
import type { RuleContext } from './acl-clients.ts'
import { itemsOf, type Term, textOf } from './erlang-terms.ts'

export interface Topics {
  /** Undefined for all topics. */
  readonly filters: readonly string[] | undefined
  /** The wildcard filters of {eq, FILTER}, which only a subscription can equal. */
  readonly exact: readonly string[]
}

export const VERSION_4_PLACEHOLDER = /(?:^|\/)%[cu](?:\/|$)/
export const VERSION_5_PLACEHOLDER = /\$\{[^}]*\}/

const PLACEHOLDERS: Readonly<Record<string, string>> = { '${username}': '%u', '${clientid}': '%c' }

export function topicsOf(term: Term | undefined, rule: RuleContext): Topics {
  if (textOf(term, 'atom') === 'all') return { filters: undefined, exact: [] }
  const [filters, exact] = [new Set<string>(), new Set<string>()]
  for (const item of itemsOf(term, 'list') ?? [term]) {
    const { written, isExact } = writtenOf(item, rule)
    if (written === undefined) rule.error('expected a list of topics in double quotes, such as ["a/#", {eq, "#"}]')
    else if (!isValidFilter(written)) rule.error(`'${written}' is not a valid topic filter`)
    else if (!rule.isDenial && (hasSpecialPrefix(written) || /^\$(?!\{)[^/]*(\$\{|%[cu])/.test(written)))
      rule.warn(`nobody gets access to '${written}', because its first level has a special meaning in RobustMQ`)
    else if (isExact && hasWildcard(written)) exact.add(written)
    else for (const filter of filterOf(written, isExact, rule)) filters.add(filter)
  }
  return { filters: [...filters], exact: [...exact] }
}

function writtenOf(item: Term | undefined, { version }: RuleContext): { readonly written: string | undefined; readonly isExact: boolean } {
  const [tag, value, ...rest] = itemsOf(item, 'tuple') ?? []
  if (textOf(tag, 'atom') === 'eq' && rest.length === 0) return { written: textOf(value, 'string'), isExact: true }
  const written = textOf(item, 'string')
  return version !== '4' && written?.startsWith('eq ') ? { written: written.slice(3), isExact: true } : { written, isExact: false }
}

/** Converts the placeholders. EMQX 4 has %u and %c as whole levels, and EMQX 5 has ${NAME} anywhere. */
function filterOf(written: string, isExact: boolean, rule: RuleContext): readonly string[] {
  const levels: string[] = []
  for (const level of written.split('/')) {
    const isVersion5 = !isExact && rule.version !== '4'
    const unknown = isVersion5 ? level.match(new RegExp(VERSION_5_PLACEHOLDER, 'g'))?.find((name) => !(name in PLACEHOLDERS)) : undefined
    const isLiteral = /%[cu]/.test(level) && (isExact || rule.version === '5' || level.length > 2)
    if (unknown === undefined && !isLiteral) {
      levels.push(isVersion5 ? level.replace(/\$\{\w+\}/g, (name) => PLACEHOLDERS[name] as string) : level)
      continue
    }
    const cause =
      unknown === undefined ? `EMQX takes '${level}' literally here, which a rule cannot express` : `${unknown} is not supported`
    // A value may have several levels.
    const wider = [...levels, '#'].join('/')
    rule.warn(rule.isDenial ? `${cause}, so all of '${wider}' is denied` : `${cause}, so nobody gets access to '${written}'`)
    return rule.isDenial ? [wider] : []
  }
  if (rule.version === '4' && VERSION_5_PLACEHOLDER.test(written))
    rule.warn(`'${written}' is taken literally, as in EMQX 4, whose placeholders are %u and %c`)
  return [levels.join('/')]
}
