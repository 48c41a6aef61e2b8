// SPDX-License-Identifier: Apache-2.0
// Translates the client condition of an EMQX rule. What cannot be expressed matches nobody in an allow rule, and everybody in a deny rule.
import { parseIpAddress, parseIpNetwork } from '#base/ip-network'
import { LinearRegex, REGEX_RULE } from '#base/text/linear-regex'
import type { Table } from '../../text/toml.ts'
import { userNameProblem } from '../user-name.ts'
import { itemsOf, type Term, textOf } from './erlang-terms.ts'

/** A rule that is being translated. */
export interface RuleContext {
  readonly isDenial: boolean
  /** Undefined if the file does not show it. */
  readonly version: '4' | '5' | undefined
  warn(text: string): void
  error(text: string): void
}

/** Each alternative becomes a rule. */
type Alternatives = readonly Table[]

const EVERYBODY: Alternatives = [{}]
const ALTERNATIVES_MAX = 1024
const UNSUPPORTED = ['client_attr', 'zone', 'listener', 'security_profile']
const EXPECTED = "expected all, {username, NAME}, {clientid, ID}, {ipaddr, ADDRESS}, {ipaddrs, [...]}, {'and', [...]} or {'or', [...]}"

export function clientsOf(term: Term | undefined, rule: RuleContext): Alternatives {
  if (textOf(term, 'atom') === 'all') return EVERYBODY
  const [head, value, ...rest] = itemsOf(term, 'tuple') ?? []
  const kind = textOf(head, 'atom') ?? ''
  if (UNSUPPORTED.includes(kind)) return inexpressible(`RobustMQ has no condition on ${kind}`, rule)
  const parts = itemsOf(value, 'list')
  if (rest.length > 0) return invalid(EXPECTED, rule)
  if (kind === 'user' || kind === 'username') return named('users', 'user_regex', value, rule)
  if (kind === 'client' || kind === 'clientid') return named('client_ids', 'client_id_regex', value, rule)
  if (kind === 'ipaddr') return networks([value], rule)
  if (parts === undefined) return invalid(EXPECTED, rule)
  if (kind === 'ipaddrs') return networks(parts, rule)
  if (kind === 'or') return parts.flatMap((part) => clientsOf(part, rule))
  return kind === 'and' ? parts.reduce((all, part) => both(all, clientsOf(part, rule), rule), EVERYBODY) : invalid(EXPECTED, rule)
}

function named(listKey: string, regexKey: string, value: Term | undefined, rule: RuleContext): Alternatives {
  const atom = textOf(value, 'atom')
  if (atom === 'all' && rule.version !== '5') return EVERYBODY
  const [tag, source, ...rest] = itemsOf(value, 'tuple') ?? []
  const regex = textOf(tag, 'atom') === 're' && rest.length === 0 ? textOf(source, 'string') : undefined
  if (regex !== undefined)
    return LinearRegex.compile(regex) === undefined
      ? inexpressible(`the regular expression '${regex}' is not supported (${REGEX_RULE})`, rule)
      : [{ [regexKey]: regex }]
  const written = textOf(value, 'string')
  if (written === undefined) return invalid('expected a name in double quotes, or {re, "PATTERN"}', rule)
  const name = listKey === 'users' ? written.normalize('NFC') : written
  const problem = listKey === 'users' ? userNameProblem(name) : name === '' ? 'no client has an empty id' : undefined
  if (problem === undefined) return [{ [listKey]: [name] }]
  rule.warn(`the rule applies to no such client, because none can log in: ${problem}`)
  return []
}

function networks(terms: readonly (Term | undefined)[], rule: RuleContext): Alternatives {
  const ip = terms.map((term) => networkOf(textOf(term, 'string') ?? ''))
  if (ip.includes(undefined)) return invalid('expected an IP address or a network in double quotes, such as "192.0.2.0/24"', rule)
  return ip.length === 0 ? [] : [{ ip: [...new Set(ip as string[])] }]
}

/** Clears the host bits, which EMQX ignores and the configuration refuses. */
function networkOf(text: string): string | undefined {
  if (parseIpNetwork(text) !== undefined) return text
  const [, host = '', bits = ''] = /^(.*)\/(\d{1,3})$/.exec(text) ?? []
  const address = parseIpAddress(host)
  if (address === undefined) return undefined
  const isVersion6 = host.includes(':')
  const bytes = [...address].slice(isVersion6 ? 0 : -4)
  const masked = Buffer.from(bytes.map((byte, at) => byte & (0xff00 >> Math.min(8, Math.max(0, Number(bits) - 8 * at)))))
  const network = `${isVersion6 ? masked.toString('hex').replace(/.{4}(?!$)/g, '$&:') : masked.join('.')}/${bits}`
  return parseIpNetwork(network) === undefined ? undefined : network
}

function both(left: Alternatives, right: Alternatives, rule: RuleContext): Alternatives {
  if (left.length * right.length > ALTERNATIVES_MAX) return invalid(`the condition has more than ${ALTERNATIVES_MAX} alternatives`, rule)
  return left.flatMap((a) =>
    right.flatMap((b): Alternatives => {
      const key = Object.keys(a).find((name) => name in b && String(a[name]) !== String(b[name]))
      if (key === undefined) return [{ ...a, ...b }]
      // No client has two names.
      if (key === 'users' || key === 'client_ids') return []
      return inexpressible(`a rule cannot have two conditions on ${key}`, rule).map(() => ({ ...b, ...a }))
    }),
  )
}

function inexpressible(cause: string, rule: RuleContext): Alternatives {
  rule.warn(
    rule.isDenial
      ? `${cause}, so the rule also denies the clients that do not meet this condition`
      : `${cause}, so the clients that meet this condition do not get what the rule allows`,
  )
  return rule.isDenial ? EVERYBODY : []
}

function invalid(text: string, rule: RuleContext): Alternatives {
  rule.error(text)
  return []
}
